// The overview: first steps, faults, history, and a node that stops answering.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { api, flight } from "../fixtures.js";
import { check, follow, journey, press } from "../journey.js";
import { withCluster } from "../nodes.js";

journey("a_new_node_offers_first_steps_and_its_outage_is_shown", ({ open, browser }) =>
  withCluster(1, async ({ base, kill, start }) => {
    browser.base = base;
    await browser.context.grantPermissions(["clipboard-read", "clipboard-write"]);
    await browser.context.clock.install();
    const page = await open("");
    const skipToNextPoll = () => page.clock.fastForward(5000);
    await check(page, "empty-overview", page.getByText(/bootstrap\.servers=127/));
    await follow(page, "Topics");
    await check(page, "empty-topics", page.getByText("The first one appears here"));
    await press(page, "Copy: Write a message with curl");
    execFileSync("sh", ["-ec", await page.evaluate(() => navigator.clipboard.readText())], { stdio: "pipe" });
    await skipToNextPoll();
    await page.locator('[data-topic="hello"] td:nth-child(3):text-is("1")').waitFor({ state: "attached" });

    await follow(page, "Overview");
    await page.getByRole("img", { name: "Messages per second" }).waitFor();
    await kill(1);
    await skipToNextPoll();
    await check(page, "outage", page.getByText("Could not refresh the overview."));
    assert.equal(await page.locator("h1").innerText(), "Overview", "old data gives no verdict");
    assert.ok(await page.locator("[data-broker]").isVisible());
    await start(1);
    await skipToNextPoll();
    await page.getByText("Could not refresh the overview.").waitFor({ state: "detached" });
    await page.close();
  }));

journey("a_fault_on_the_overview_leads_to_its_cause", async ({ open }) => {
  const topic = await api.topic();
  const { name } = await api.deploy(topic);
  await api.write(topic, flight("JFK", Date.UTC(9000, 0)));
  const page = await open(`processors/${name}`);
  await page.locator('[data-state="rejecting"]').first().waitFor();
  await page.goto(`${api.base}/ui/`);
  const fault = page.locator('[data-fault="processor_rejecting"]', { hasText: name });
  await page.locator('[data-attention="processors"]').waitFor();
  await check(page, "overview", fault);
  assert.match(await page.locator("h1").innerText(), /^\d+ faults? needs? attention$/);

  await page.getByRole("radio", { name: "Week" }).click();
  await page.waitForURL("**/ui/?range=7d");
  await page.locator(".chart .x").getByText(/^\d{4}-/).nth(1).waitFor({ state: "attached" });
  await follow(fault, "Open processor");
  await page.waitForURL(`**/ui/processors/${name}`);
  await api.call("DELETE", `/api/v1/processors/${name}`);
});
