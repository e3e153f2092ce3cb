// Writing messages: the form, producing again, and files.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { api, base, INT64_MAX, row, test } from "../fixtures.js";
import { check, checkLayout, journey, press } from "../journey.js";
import { choose, copied, download, expectRows, payload, storedRecords, writeBytes } from "../messages.js";

/** Decoding and encoding would change each part of this record. */
const FRAGILE = {
  partition: 1,
  key: [0xff, 0x0d],
  value: ` {"n": ${INT64_MAX},\r\n "x": 0.10}\n`,
  headers: [
    { name: "a:b", value: " two\r\nlines " },
    { name: "h", value_base64: "/w==" },
    { name: "h", value: null },
  ],
};

journey("an_empty_topic_gets_its_first_messages", async ({ open }) => {
  const topic = await api.topic();
  const page = await open(`topics/${topic}/messages`);
  await check(page, "messages-empty", page.getByText("No messages yet"));
  execSync(await copied(page, "Copy: Produce over HTTP"), { stdio: "pipe" });

  await press(page, "Produce");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Key", { exact: true }).fill("k");
  await dialog.getByLabel("Value", { exact: true }).fill(`{"n": ${INT64_MAX}`);
  await checkLayout(page, "messages-produce", dialog.getByRole("button", { name: "Write message", disabled: true }));
  await dialog.getByLabel("Value", { exact: true }).fill(`{"n": ${INT64_MAX}}`);
  await dialog.getByLabel("Headers").fill("trace: 7");
  await press(dialog, "Write message");
  await dialog.getByText("Written to partition 0 at offset 1").waitFor();
  await choose(dialog, "Tombstone");
  await press(dialog, "Write message");
  await dialog.getByText("Written to partition 0 at offset 2").waitFor();
  await page.keyboard.press("Escape");
  await expectRows(page, ["0:2", "0:1", "0:0"]);
  await row(page, "0:2").getByText("tombstone").waitFor();
  await row(page, "0:1").click();
  assert.equal(await payload(page, "value").textContent(), `{\n  "n": ${INT64_MAX}\n}`);
  assert.equal(await page.getByRole("article").locator("dl").textContent(), "trace7");
});

journey("a_message_is_produced_again_byte_for_byte", async ({ open }) => {
  const [topic, other] = [await api.topic(2), await api.topic()];
  await writeBytes(topic, [{ ...FRAGILE, timestamp: 1000 }]);
  const page = await open(`topics/${topic}/messages?open=1:0`);
  await press(page, "Produce again");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Keep the timestamp").check();
  await press(dialog, "Write message");
  await check(page, "messages-again", dialog.getByText("Written to partition 1 at offset 1"));
  const [original, copy] = await storedRecords(topic);
  assert.deepEqual(copy, { ...original, offset: 1 });

  await dialog.getByLabel("Topic").fill(other);
  await dialog.getByLabel("Value", { exact: true }).fill("2");
  await dialog.getByLabel("Headers").fill(`${await dialog.getByLabel("Headers").inputValue()}\nretry: 1`);
  await press(dialog, "Write message");
  await dialog.getByText("Written to partition 0 at offset 0").waitFor();
  const headers = [...original.headers, { name: "retry", value: "1" }];
  assert.deepEqual(await storedRecords(other), [{ ...original, partition: 0, value: btoa("2"), headers }]);
});

test("an_edit_changes_only_its_own_stored_bytes", async (browser) => {
  const topic = await api.topic(2);
  await writeBytes(topic, [{ ...FRAGILE, key: "a\rb\r\nc\nd", timestamp: 1_700_000_000, offset: 0 }]);
  const page = await browser.page(`topics/${topic}/messages?open=1:0&dialog=produce-again`);
  const field = (label) => page.getByRole("dialog").getByLabel(label, { exact: true });
  const rewrite = async (label, edit) => field(label).fill(edit(await field(label).inputValue()));

  await field("Key").press("ControlOrMeta+Home");
  await page.keyboard.type("1\n2");
  await rewrite("Value", (text) => text.replace("0.10", "0.20"));
  await rewrite("Headers", (text) => text.replace("two", "2").replaceAll("h: ", "g: "));
  await field("Keep the timestamp").check();
  await press(page, "Write message");
  await page.getByText("Written to partition 1 at offset 1").waitFor();

  const [original, copy] = await storedRecords(topic);
  const [lines, binary, absent] = original.headers;
  assert.equal(copy.timestamp, 1_700_000_000);
  assert.equal(atob(copy.key), "1\n2a\rb\r\nc\nd");
  assert.equal(atob(copy.value), FRAGILE.value.replace("0.10", "0.20"));
  assert.deepEqual(copy.headers, [
    { ...lines, value: " 2\r\nlines " },
    { ...binary, name: "g" },
    { ...absent, name: "g" },
  ]);
});

async function upload(page, name, text) {
  await page.getByLabel("NDJSON file").setInputFiles({ name, mimeType: "application/x-ndjson", buffer: Buffer.from(text) });
  await press(page, "Import messages");
}

journey("messages_are_downloaded_and_imported_unchanged", async ({ open, isPhone }) => {
  const [topic, copy] = [await api.topic(2), await api.topic(2)];
  const values = ['{"note":"=1+1"}', "a plain note", '"a JSON string"', "null", "", null, [0xc3, 0x28]];
  await writeBytes(topic, [FRAGILE, ...values.map((value, timestamp) => ({ partition: 0, key: "k", value, timestamp }))]);
  const page = await open(`topics/${topic}/messages`);
  if (isPhone) await press(page, "Options");
  await press(page, "Download");
  await check(page, "messages-download", page.getByRole("dialog"));
  // Both encodings must survive the round trip, and each width tries one.
  await page.getByLabel("as stored bytes").setChecked(isPhone);
  const ndjson = await download(page);

  await page.getByLabel("Search messages").fill("note");
  await expectRows(page, ["0:1", "0:0"]);
  await press(page, "Download");
  await choose(page, "CSV");
  await page.getByLabel("Before").fill("yesterday");
  await page.getByText("Enter a time such as").waitFor();
  await page.getByLabel("Before").fill("1970-01-01T00:00:00.001Z");
  const lines = (await download(page)).trim().split(/\r?\n/);
  assert.equal(lines.length, 2, "a header and the one match in the time range");
  assert.match(lines[1], /,"?'=1\+1"?(,|$)/, "the field is a column, and not a formula");

  await page.goto(`${base}/ui/topics/${copy}/messages`);
  await press(page, "Import");
  await upload(page, "all.ndjson", ndjson);
  await page.getByText("Import complete: 8 messages written").waitFor();
  assert.deepEqual(await storedRecords(copy), await storedRecords(topic));

  await page.getByLabel("Keep partitions").uncheck();
  await upload(page, "faulty.ndjson", '{"partition":9,"value":1}\n\n{broken\n{"value":2}');
  await check(page, "messages-import", page.getByText(/Import complete: 2 messages written, 1 failed\s*Line 3: /));

  await page.getByLabel("Keep partitions").check();
  await upload(page, "refused.ndjson", '{"partition":9,"value":1}');
  await page.getByText(/0 messages written, 1 failed\s*Line 1: /).waitFor();
});
