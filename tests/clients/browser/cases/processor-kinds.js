// Joins, tables, rekeys, transforms and sessions.
import assert from "node:assert/strict";
import { api, flight, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { deploy, fill, processor, remove, save, unique } from "../processors.js";

journey("kinds_a_join_is_deployed_without_a_module_and_edited", async ({ open }) => {
  const [left, right, name] = [await api.topic(), await api.topic(), unique("join")];
  await api.write(left, flight("JFK", 1000, 1));
  await api.write(right, flight("JFK", 1500, 2));
  const page = await open("processors");
  await press(page, "Deploy a processor");
  await fill(page, { "Processor name": name, Kind: "join", "Input topic": left, "Output topic": `${name}-out` });
  await fill(page, { "Late topic": `${name}-late`, "Right topic": "no-such-topic", "Join type": "stream-stream" });
  await fill(page, { Before: "0", After: "1s", "Idle timeout": "1h" });
  assert.equal(await page.getByRole("dialog").getByLabel(/^(Window|Size|Emit|History|Extra outputs)$/).count(), 0);
  await press(page.getByRole("dialog"), "Deploy processor");
  await check(page, "deploy-join", page.locator('[name="join.with"][aria-invalid]'));
  await fill(page, { "Right topic": right });
  await save(page, "Deploy processor");
  await check(page, "join", page.locator('[data-latest-key="JFK"]').getByText('[{"delay":1},{"delay":2}]'));

  const before = await processor(name);
  assert.deepEqual(before.join, { type: "stream-stream", with: right, kind: "inner", before_ms: 0, after_ms: 1000, grace_ms: 0 });
  await follow(page, "Settings");
  await checkLayout(page, "join-settings", page.getByText("inner stream-stream join from 0 ms before to 1 s after"));
  await press(page, "Edit");
  await fill(page, { "Future event time limit": "none" });
  await save(page, "Save changes");
  assert.deepEqual(await processor(name), { ...before, version: 2, max_future_ms: null });
  await remove(name);
});

journey("kinds_a_table_shows_the_latest_value_of_each_key", async ({ open }) => {
  const topic = await api.topic();
  await api.write(topic, flight("JFK", 1, 1), flight("SFO", 2, 2), flight("JFK", 3, 3));
  const { name } = await deploy(unique("table"), { input: topic, table: {} });
  const page = await open(`processors/${name}/results`);
  await check(page, "table-results", page.locator('[data-records="3"][data-windows="2"] [data-key="JFK"][data-value*="3"]'));
  await api.write(topic, '{"key":"SFO","value":null,"timestamp":4}');
  await page.getByText("1 key from 4 results").waitFor();
  await remove(name);
});

test("kinds_a_rekey_offers_a_command_that_has_its_field", async (browser) => {
  const { name } = await deploy(unique("rekey"), { input: await api.topic(), rekey: { field: "gate" }, from: "time:1000" });
  const page = await browser.page(`processors/${name}`);
  await page.locator(".starts pre").getByText('{"gate":1}').waitFor();
  await follow(page, "Settings");
  await page.getByText("from 1970-01-01 01:00:01.000+01:00").waitFor();
  await remove(name);
});

test("kinds_a_transform_lists_every_result_and_keeps_its_outputs", async (browser) => {
  const [topic, name, { sha256 }] = [await api.topic(), unique("transform"), await api.upload("split-words")];
  await api.call("POST", `/api/v1/topics/${topic}/records?value_format=text`, '{"records":[{"key":"k","value":"to be to"}]}');
  const page = await browser.page(`processors?deploy=${sha256}`);
  await fill(page, { "Processor name": name, "Input topic": topic, "Output topic": `${name}-out` });
  await fill(page, { "Extra outputs": `${name}-1, ${name}-2` });
  await save(page, "Deploy processor");
  await follow(page, "All results");
  await page.locator('[data-results][data-windows="3"]').waitFor();
  await press(page, "Edit");
  await save(page, "Save changes");
  const { version, extra_outputs: outputs } = await processor(name);
  assert.deepEqual([version, outputs], [1, [`${name}-1`, `${name}-2`]]);
  await remove(name);
});

test("kinds_merged_sessions_leave_the_results", async (browser) => {
  const topic = await api.topic();
  await api.write(topic, flight("JFK", 0), flight("JFK", 2000), flight("JFK", 1000));
  const { name, output } = await api.deploy(topic, { window: { type: "session", gap_ms: 1000, grace_ms: 60_000 } });
  const page = await browser.page(`processors/${name}/results`);
  await page.locator('[data-windows="1"] [data-window-start="0"][data-window-end="2000"]').waitFor();
  await page.getByRole("columnheader", { name: "Window end (inclusive)" }).waitFor();
  const message = await browser.page(`topics/${output}/messages?open=0:0&zone=utc`);
  await message.getByText("(1970-01-01 00:00:00.000Z)").first().waitFor();
  await remove(name);
});
