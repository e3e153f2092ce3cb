// Reading messages: formats, columns, the open message, copying and the keyboard.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { api, base, INT64_MAX, row, test } from "../fixtures.js";
import { check, checkLayout, journey, press } from "../journey.js";
import { copied, orderId, orderTopic, payload, storedRecords, writeBytes } from "../messages.js";

journey("a_message_is_shown_and_copied_with_every_digit", async ({ open }) => {
  const topic = await api.topic();
  const value = `{"n":${INT64_MAX},"x":0.10}`;
  await api.write(topic, `{"key":"${INT64_MAX}","value":${value}}`);
  const page = await open(`topics/${topic}/messages`);
  await row(page, "0:0").click();
  assert.deepEqual(await page.locator("[data-field]").allTextContents(), [INT64_MAX, "0.10"]);
  assert.equal(await payload(page, "value").textContent(), `{\n  "n": ${INT64_MAX},\n  "x": 0.10\n}`);
  assert.equal(await copied(page, "Copy key"), INT64_MAX);
  assert.equal(await copied(page, "Copy value"), value);
  const json = await copied(page, "Copy as JSON");
  assert.ok(json.includes(`"value":${value}`), json);
  assert.equal(execSync(await copied(page, "Copy as curl"), { encoding: "utf8", stdio: "pipe" }), json);
});

journey("text_binary_and_large_messages_are_readable", async ({ open }) => {
  const long = crypto.randomUUID().replaceAll("-", "").repeat(6);
  const topic = await api.topic(1, long);
  const large = `${"a long line of text ".repeat(2000)}needle`;
  const markup = 'GET "/cart" <b>took</b> 12 ms in Köln';
  await writeBytes(topic, [
    { key: "log", value: markup },
    { key: long, value: [0xff, 0x00, 0x41], headers: [{ name: long, value: long }] },
    { key: "deleted", value: null },
    { value: "" },
    { value: "null" },
    { value: large },
  ]);
  const page = await open(`topics/${topic}/messages`);
  for (const [offset, text] of [markup, "base64 /wBB", "tombstone", "empty", "null"].entries()) {
    assert.equal(await row(page, `0:${offset}`).locator("td").last().textContent(), text);
  }
  await row(page, "0:1").click();
  await press(page, "Hex value");
  await check(page, "messages-binary", payload(page, "value").getByText(/ff 00 41 +\.\.A/));

  await page.getByLabel("Search messages").fill("NEEDLE");
  await row(page, "0:5").locator("mark").click();
  await page.getByText("text, 40,006 bytes").waitFor();
  assert.equal(await payload(page, "value").textContent(), large.slice(0, 20 * 1024));
  assert.equal(await copied(page, "Copy value"), large);
  await press(page, "Show all 40,006 characters");
  await payload(page, "value").locator("mark").waitFor();
  assert.equal(await payload(page, "value").textContent(), large);
});

journey("keys_and_headers_show_their_stored_bytes", async ({ open }) => {
  const topic = await api.topic();
  const trace = "Error: refused\n\tat charge(Billing.java:7)\n\tat main(Main.java:3)";
  const headers = [
    { name: "attempt", value: "\0\0\0\0\0\0\0*" },
    { name: "trace", value: trace },
  ];
  const keys = ["a b", "a  b", " a b", "a b ", "a\tb", "a\u00a0b", "1", "1 "];
  await writeBytes(topic, keys.map((key) => ({ key, value: trace, headers })));

  const page = await open(`topics/${topic}/messages?open=0:3`);
  const values = page.getByRole("article").locator("dd");
  await check(page, "messages-exact", values);
  assert.deepEqual(await values.allInnerTexts(), ["hex 00 00 00 00 00 00 00 2a (42 as an integer)", trace]);

  await row(page, "0:0").waitFor();
  const shown = await page.locator("[data-id] > td:nth-child(4)").allInnerTexts();
  assert.deepEqual(shown.reverse(), ["a b", "a  b", " a b", "a b ", "a\\tb", "a\\u{a0}b", "1", "1 "]);

  await press(page, "Hex headers");
  await values.getByText("45 72 72 6f 72 3a").waitFor();
});

test("a_search_counts_the_matches_of_all_pages", async (browser) => {
  const page = await browser.page(`topics/${await orderTopic(700)}/messages?text=Leeds&limit=20`);
  await press(page, "Older");
  await page.waitForURL(/cursor=/);
  await press(page, "Count matches");
  await checkLayout(page, "messages-count", page.getByText("100 matches in total"));

  await page.getByLabel("Search messages").fill("refused");
  await page.locator("[data-matches]").waitFor({ state: "detached" });
  await press(page, "Count matches");
  await page.getByText("140 matches in total").waitFor();
});

journey("json_fields_of_messages_are_chosen_as_columns", async ({ open, isPhone }) => {
  const page = await open(`topics/${await orderTopic(5)}/messages`);
  const refused = row(page, orderId(3));
  await refused.locator('[data-field="status"]').waitFor();
  if (isPhone) await press(page, "Options");
  await press(page, "Columns");
  await check(page, "messages-columns", page.getByRole("dialog"));
  await press(page, "Select none");
  await page.getByLabel("reason").check();
  await page.getByLabel("to.city").check();
  await press(page, "Apply");
  await page.waitForURL(/\?columns=to\.city,reason$/);
  await refused.locator('[data-field="reason"]').waitFor();
  assert.deepEqual(await refused.locator("[data-field]").allTextContents(), ["Otley", "card expired"]);
  for (const button of ["Columns", "Select none", "Apply"]) await press(page, button);
  await refused.getByText('{"order":9007199254740996,').waitFor();
  await page.locator("dialog").waitFor({ state: "detached" });
  for (const button of ["Columns", "Automatic"]) await press(page, button);
  await refused.locator('[data-field="status"]').waitFor();
});

test("messages_work_by_keyboard_and_at_every_width", async (browser) => {
  const topic = await orderTopic(30);
  const page = await browser.page(`topics/${topic}/messages`);
  const focused = (n) => page.locator(`[data-id="${orderId(n)}"]:focus`);
  const opened = (n) => payload(page, "key").getByText(`c-${10_000 + n}`);
  await row(page, orderId(29)).waitFor();
  const steps = { j: focused(29), End: focused(0), k: focused(1), Enter: opened(1), Home: opened(29), ArrowDown: opened(28) };
  for (const [key, outcome] of Object.entries(steps)) {
    await page.keyboard.press(key);
    await outcome.waitFor();
  }
  await press(page, "Next message");
  for (const [width, detail] of [
    [800, ".opened"],
    [1140, ".beside"],
    [1600, ".beside"],
  ]) {
    await page.setViewportSize({ width, height: 900 });
    await checkLayout(page, "messages-open", page.locator(detail).locator(opened(27)));
  }
  await page.keyboard.press("Escape");
  await page.getByRole("article").waitFor({ state: "detached" });
  await focused(27).waitFor();

  await page.goto(`${base}/ui/topics/${topic}/messages?open=0:5000`);
  await checkLayout(page, "messages-missing", page.getByRole("article").getByText("record_not_found"));
});

test("a_bound_serde_decodes_messages", async (browser) => {
  const topic = await api.topic();
  const { sha256 } = await api.upload("json-binary-serde");
  await api.call("PUT", `/api/v1/topics/${topic}/plugins`, JSON.stringify({ value_serde: sha256 }));
  const page = await browser.page(`topics/${topic}/messages?dialog=produce`);
  await page.getByLabel("Value", { exact: true }).fill('{"decoded":[1,true,"x"]}');
  await press(page, "Write message");
  await page.getByRole("link", { name: /Written to/ }).click();
  await page.locator('[data-role="value_serde"]').waitFor();
  await row(page, "0:0").getByText('[1,true,"x"]').waitFor();
  await press(page, "Produce again");
  await press(page, "Write message");
  await page.getByRole("link", { name: /at offset 1/ }).click();
  const [first, second] = await storedRecords(topic);
  assert.notEqual(
    Buffer.from(first.value, "base64").toString(),
    '{"decoded":[1,true,"x"]}',
    "the serde stores a different encoding",
  );
  assert.equal(second.value, first.value);
  await page.getByLabel("Show as").selectOption("base64");
  await row(page, "0:0").getByText(first.value).waitFor();
});
