// Shadows, rollbacks and replays.
import assert from "node:assert/strict";
import { api, flight, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { fill, processor, remove, save } from "../processors.js";

async function deployMaximum() {
  const [topic, { sha256: module }] = [await api.topic(), await api.upload("window-aggregates")];
  await api.write(topic, flight("JFK", 0, 10), flight("JFK", 1, 30));
  return api.deploy(topic, { module, config: { aggregate: "max", value_field: "delay" } });
}

journey("versions_a_shadow_is_compared_promoted_and_rolled_back", async ({ open }) => {
  const { name } = await deployMaximum();
  const page = await open(`processors/${name}/settings`);
  await press(page, "Start a shadow");
  await page.getByRole("dialog").getByLabel(/^aggregate/).fill("min");
  await checkLayout(page, "start-shadow", page.getByRole("dialog"));
  await save(page, "Start shadow");
  do {
    // The previous result stays on the page until the new one replaces it.
    const [previous] = await page.locator("[data-complete]").elementHandles();
    await press(page, "Compare results");
    await previous?.waitForElementState("hidden");
    await page.locator("[data-complete]").waitFor();
  } while (!(await page.locator('[data-complete="true"]').isVisible()));
  await page.getByText("1 same, 1 changed, 0 only from the processor, 0 only from the shadow.").scrollIntoViewIfNeeded();
  await check(page, "comparison", page.locator('[data-difference="changed"]', { hasText: /30.*10/ }));

  await press(page, "Promote");
  await save(page, "Promote shadow");
  assert.equal((await processor(name)).config.aggregate, "min");
  await press(page, "Roll back");
  await save(page, "Roll back processor");
  assert.equal((await processor(name)).config.aggregate, "max");
  await remove(name);
});

test("versions_a_shadow_is_deleted_through_its_processor", async (browser) => {
  const { name } = await deployMaximum();
  await api.call("PUT", `/api/v1/processors/${name}/shadow`, "{}");
  const page = await browser.page(`processors/${name}-shadow`);
  await follow(page, `settings of ${name}`);
  await press(page, "Delete");
  await save(page, "Delete shadow");
  await assert.rejects(processor(`${name}-shadow`), /404/);
  await remove(name);
});

journey("versions_a_replay_writes_to_another_topic", async ({ open }) => {
  const { name } = await deployMaximum();
  const page = await open(`processors/${name}/settings`);
  await press(page, "Replay");
  await fill(page, { "Start from": "offset", Offset: "1", "Output topic": `${name}-again` });
  await page.getByLabel(/to confirm/).fill(name);
  await check(page, "replay", page.getByText("The processor writes here from now on"));
  await save(page, "Replay processor");
  await follow(page, "Results");
  await page.locator('[data-records="1"] [data-key="JFK"][data-value="30"]').waitFor();
  await remove(name);
});
