// The State tab of a processor, and the test bench of the deploy form.
import assert from "node:assert/strict";
import { api, flight, INT64_MAX, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { deploy, fill, processor, remove, unique } from "../processors.js";

const MARKUP = "<img src=x>";
const entry = (scope, key) => scope.locator(`[data-entry="${key}"]`);

journey("state_of_a_table_is_exact_paged_and_searched", async ({ open }) => {
  const topic = await api.topic();
  const keys = Array.from({ length: 100 }, (_, n) => `k${100 + n}`);
  await api.write(topic, flight(MARKUP, 0, INT64_MAX), ...keys.map((key) => flight(key, 0)));
  const { name } = await deploy(unique("table"), { input: topic, table: {} });
  const page = await open(`processors/${name}`);
  await page.locator('[data-task="0"][data-position="101"]').waitFor();
  await follow(page, "State");
  await entry(page, MARKUP).getByText(`{"delay":${INT64_MAX}}`).waitFor();
  await press(page, "Next page");
  await check(page, "state", entry(page, "k199"));
  await page.getByLabel("Look up a key").fill("k19");
  await page.getByText("No entries were found in partition 0.").waitFor();
  await page.getByLabel("From this key on").click();
  await checkLayout(page, "state-range", page.getByText("10 entries of partition 0"));
  await remove(name);
});

test("state_of_a_join_has_two_stores_and_finds_the_partition_of_a_key", async (browser) => {
  const [left, right] = [await api.topic(4), await api.topic(4)];
  const [{ partition }] = JSON.parse(await api.write(right, flight("JFK", 0, 7))).offsets;
  const { name } = await deploy(unique("join"), { input: left, join: { type: "table-table", kind: "outer", with: right } });
  const page = await browser.page(`processors/${name}/state?key=JFK`);
  await page.getByLabel("Store").selectOption("right");
  await entry(page.locator(`[data-store="right"][data-partition="${partition}"]`), "JFK").getByText('{"delay":7}').waitFor();
  await remove(name);
});

journey("a_test_shows_results_rejections_and_state_and_deploys_nothing", async ({ open }) => {
  const [topic, name, { sha256 }] = [await api.topic(), unique("tested"), await api.upload("delay-statistics")];
  await api.write(topic, flight("JFK", 0, 10), `{"key":"bad","value":"${MARKUP}","timestamp":1}`, flight("SFO", 60_000), flight("late", 0));
  const page = await open(`processors?deploy=${sha256}`);
  const bench = page.getByRole("region", { name: "Test" });
  await fill(page, { "Processor name": name, "Input topic": topic, Emit: "final" });
  await press(bench, "Test");
  await page.locator('[name="window.size_ms"][aria-invalid]').waitFor();
  await fill(page, { Size: "1m" });
  await bench.getByLabel("Partition").press("Enter");
  await bench.getByText("4 records gave 1 result and 1 rejection.").waitFor();
  await check(page, "test-results", entry(bench, "JFK"));
  await bench.getByLabel("Rejected (1)").click();
  await checkLayout(page, "test-rejections", entry(bench, "bad").getByText(MARKUP));
  for (const [label, key] of Object.entries({ "Late (1)": "late", "State (1)": "SFO" })) {
    await bench.getByLabel(label).click();
    await entry(bench, key).waitFor();
  }
  await fill(page, { Size: "2m" });
  await bench.getByText("The settings have changed since this test.").waitFor();
  await assert.rejects(processor(name), /404/);
});
