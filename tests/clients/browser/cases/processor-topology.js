// The drawing of topics and processors.
import assert from "node:assert/strict";
import { api } from "../fixtures.js";
import { check, follow, journey } from "../journey.js";
import { deploy, remove, unique } from "../processors.js";

journey("the_topology_shows_joins_late_topics_and_cycles", async ({ open, isPhone }) => {
  const prefix = unique("t");
  const id = (name) => `${prefix}-${name}`;
  for (const topic of ["orders", "customers", "a"]) await api.topic(1, id(topic));
  const rekey = { field: "id" };
  const join = { type: "stream-table", kind: "left", with: id("customers") };
  const specs = {
    rekey: { input: id("orders"), output: id("keyed"), rekey },
    enrich: { input: id("keyed"), output: id("x".repeat(100)), late_topic: id("late"), join },
    latest: { input: id("customers"), table: {} },
    there: { input: id("a"), output: id("b"), rekey },
    back: { input: id("b"), output: id("a"), rekey, allow: ["loop"] },
  };
  for (const [name, spec] of Object.entries(specs)) await deploy(id(name), spec);
  const page = await open(`processors?filter=${prefix}`);
  await page.getByLabel("Topology").click();
  const node = (name) => page.locator(`[data-node="processor:${id(name)}"]`);
  await check(page, "topology", node("enrich"));
  assert.deepEqual([await page.locator(".pipeline").count(), await page.locator("[data-edge]").count()], [2, 12]);
  assert.match(await node("enrich").textContent(), /Reads \S+-keyed\. Joins with \S+-customers\..* late records to \S+-late\./);
  const [first, second] = [await node("rekey").boundingBox(), await node("enrich").boundingBox()];
  assert.ok(isPhone ? first.x === second.x && first.y < second.y : first.x < second.x);
  await node("enrich").getByRole("link").focus();
  await page.locator(`[data-edge^="processor:${id("rekey")}"][data-faded="true"]`).waitFor({ state: "attached" });

  await follow(page, id("back"));
  await follow(page, "Show in the topology");
  await node("there").waitFor();
  assert.equal(await page.locator("[data-node]").count(), 4);
  for (const name of Object.keys(specs)) await remove(id(name));
});
