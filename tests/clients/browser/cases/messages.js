// Reading, finding and writing messages.
import assert from "node:assert/strict";
import { api, base, INT64_MAX, row, rowIds, test } from "../fixtures.js";
import { checkLayout, follow, VIEWPORTS } from "../journey.js";

const PARTITIONS = 1000;

test("the_greatest_64_bit_number_is_shown_exactly", async (browser) => {
  const topic = await api.topic();
  await api.write(topic, `{"key":"${INT64_MAX}","value":{"n":${INT64_MAX},"x":0.10}}`);
  const page = await browser.page(`topics/${topic}/messages`);
  await row(page, "0:0").getByText(`{"n":${INT64_MAX},"x":0.10}`).waitFor();
  await row(page, "0:0").click();
  const value = page.locator('[data-payload="value"]');
  await value.waitFor();
  assert.equal(await value.textContent(), `{\n  "n": ${INT64_MAX},\n  "x": 0.10\n}`);
  assert.equal(await page.locator('[data-payload="key"]').textContent(), INT64_MAX);
});

test("a_message_is_written_by_the_form_and_opens_by_its_url", async (browser) => {
  const topic = await api.topic(3);
  const page = await browser.page(`topics/${topic}/messages`);
  await page.getByRole("button", { name: "Produce" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Key", { exact: true }).fill("k");
  await dialog.getByLabel("Value", { exact: true }).fill(`{"n": ${INT64_MAX}`);
  assert.ok(await dialog.getByRole("button", { name: "Write message" }).isDisabled());
  await dialog.getByLabel("Value", { exact: true }).fill(`{"n": ${INT64_MAX}}`);
  await dialog.getByLabel("Headers").fill("trace: 7");
  await dialog.getByLabel("Partition").selectOption("2");
  await dialog.getByRole("button", { name: "Write message" }).click();
  await dialog.getByText("Written to partition 2 at offset 0").waitFor();
  await dialog.getByLabel("Tombstone (null value)").check();
  await dialog.getByRole("button", { name: "Write message" }).click();
  await dialog.getByText("Written to partition 2 at offset 1").waitFor();
  await page.keyboard.press("Escape");
  await dialog.waitFor({ state: "detached" });
  await row(page, "2:1").getByText("tombstone").waitFor();
  await row(page, "2:0").click();
  await page.waitForURL(/open=2%3A0/);
  await page.reload();
  assert.equal(await page.locator('[data-payload="value"]').textContent(), `{\n  "n": ${INT64_MAX}\n}`);
  await page.getByRole("cell", { name: "trace" }).waitFor();
  await page.keyboard.press("Escape");
  await page.locator('[data-payload="value"]').waitFor({ state: "detached" });
});

test("messages_are_found_by_offset_and_by_time_and_page_by_page", async (browser) => {
  const topic = await api.topic();
  const first = Date.UTC(2001, 0, 14, 21, 55, 0, 0);
  const records = Array.from({ length: 120 }, (_, n) => `{"value":${n},"timestamp":${first + n * 1000}}`);
  await api.write(topic, ...records);
  const page = await browser.page(`topics/${topic}/messages?zone=utc&limit=20`);
  assert.equal((await rowIds(page))[0], "0:100", "the default view shows the latest messages");

  await page.getByLabel("From").selectOption("offset");
  await page.getByLabel("Offset", { exact: true }).fill("40");
  await page.getByRole("button", { name: "Go" }).click();
  await row(page, "0:40").waitFor();
  await row(page, "0:40").getByText("2001-01-14 21:55:40.000Z").waitFor();
  assert.equal((await rowIds(page))[0], "0:40");
  await page.getByRole("button", { name: "Next page" }).click();
  await row(page, "0:60").waitFor();
  await page.getByRole("button", { name: "Previous page" }).click();
  await row(page, "0:40").waitFor();

  await page.getByLabel("From").selectOption("time");
  await page.getByLabel("Time (UTC)").fill("2001-01-14T21:56:30.500");
  await page.getByRole("button", { name: "Go" }).click();
  await row(page, "0:91").waitFor();
  assert.equal((await rowIds(page))[0], "0:91");
  await page.getByLabel("Time zone").selectOption("local");
  await row(page, "0:91").getByText("2001-01-14 22:56:31.000+01:00").waitFor();
  await page.getByLabel("From").selectOption("earliest");
  await row(page, "0:0").waitFor();

  await page.goto(`${base}/ui/topics/${topic}/messages?from=offset:5000&partition=0`);
  await page.getByRole("alert").getByText("offset_out_of_range", { exact: true }).waitFor();
});

test("the_live_view_shows_new_messages_and_can_be_paused", async (browser) => {
  const topic = await api.topic(2);
  await api.write(topic, '{"value":"before","partition":0}');
  const page = await browser.page(`topics/${topic}/messages?from=live`);
  await page.locator('[data-stream="open"]').waitFor();
  await page.getByText("Waiting for the next message.").waitFor();
  await api.write(topic, `{"value":{"n":${INT64_MAX}},"partition":1}`);
  await row(page, "1:0").getByText(`{"n":${INT64_MAX}}`).waitFor();
  await page.getByRole("button", { name: "Pause" }).click();
  await api.write(topic, '{"value":2,"partition":1}', '{"value":3,"partition":1}');
  await page.getByText("Paused: 2 new").waitFor();
  assert.deepEqual(await rowIds(page), ["1:0"]);
  await page.getByRole("button", { name: "Resume" }).click();
  await row(page, "1:2").waitFor();
  assert.deepEqual(await rowIds(page), ["1:2", "1:1", "1:0"]);
});

test("a_bound_serde_decodes_messages", async (browser) => {
  const topic = await api.topic();
  const { sha256 } = await api.upload("json-binary-serde");
  await api.call("PUT", `/api/v1/topics/${topic}/plugins`, JSON.stringify({ value_serde: sha256 }));
  await api.write(topic, '{"key":"a","value":{"decoded":[1,true,"x"]}}');
  const page = await browser.page(`topics/${topic}/messages`);
  await page.locator('[data-role="value_serde"]').waitFor();
  await row(page, "0:0").getByText('{"decoded":[1,true,"x"]}').waitFor();
  await page.getByLabel("Show as").selectOption("base64");
  const stored = JSON.parse(await api.call("GET", `/api/v1/topics/${topic}/records?value_format=base64`)).records[0].value;
  assert.notEqual(Buffer.from(stored, "base64").toString(), '{"decoded":[1,true,"x"]}', "the serde stores a different encoding");
  await row(page, "0:0").getByText(stored).waitFor();
});

/** A record that is also a window result, so that one large topic serves both the Messages and the Results tab. */
function result(partition, timestamp) {
  const window = { start: timestamp, end: timestamp + 1, kind: "final" };
  const headers = Object.entries(window).map(([name, value]) => ({ name: `window.${name}`, value: String(value) }));
  return JSON.stringify({ partition, timestamp, key: `key-${partition}`, value: { count: 1 }, headers });
}

test("a_topic_with_1000_partitions_can_be_read", async (browser) => {
  const topic = await api.topic(PARTITIONS);
  const { name } = await api.deploy(await api.topic(), { output: topic });
  await api.write(topic, ...Array.from({ length: PARTITIONS }, (_, partition) => result(partition, partition)));
  await api.write(topic, ...Array.from({ length: 30 }, (_, n) => result(777, 2000 + n)));
  for (const [round, viewport] of VIEWPORTS.entries()) {
    const page = await browser.page(`topics/${topic}/messages`, viewport);
    // The latest 50: 30 from partition 777, one from each earlier round, and the rest from the highest partitions.
    const first = `${980 + round}:0`;
    assert.equal((await rowIds(page))[0], first);
    await checkLayout(page, "latest", row(page, first));
    await row(page, first).click();
    await checkLayout(page, "message", page.locator("[data-payload]"));
    await page.getByLabel("Close the message").click();

    await page.getByLabel("From").selectOption("offset");
    await page.getByLabel("Offset", { exact: true }).fill("29");
    await page.getByRole("button", { name: "Go" }).click();
    await page.getByText("2 messages, end reached").waitFor();
    assert.deepEqual(await rowIds(page), ["777:29", "777:30"]);
    assert.equal(await page.getByLabel("Partition").inputValue(), "all");
    await page.getByLabel("Offset", { exact: true }).fill("31");
    await page.getByRole("button", { name: "Go" }).click();
    await checkLayout(page, "offset", page.getByText("No messages at offset 31 or later."));

    await page.getByLabel("From").selectOption("earliest");
    await row(page, "0:0").waitFor();
    await page.getByRole("button", { name: "Next page" }).click();
    await row(page, "50:0").waitFor();

    await page.getByLabel("From").selectOption("live");
    await page.locator('[data-stream="open"]').waitFor();
    await api.write(topic, result(999, 3000 + round));
    await checkLayout(page, "live", row(page, `999:${round + 1}`));
    await follow(page, "Partitions");
    await checkLayout(page, "partitions", page.locator('tr[data-partition="0"]'));
    await page.goto(`${base}/ui/processors/${name}/results`);
    await checkLayout(page, "many-results", page.locator(`[data-results="caught-up"][data-windows="${1031 + round}"]`));
    await page.close();
  }
  await api.call("DELETE", `/api/v1/processors/${name}`);
  await api.call("DELETE", `/api/v1/topics/${topic}`);
});
