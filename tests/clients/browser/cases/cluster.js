// The UI on three nodes.
import assert from "node:assert/strict";
import { Api } from "../api.js";
import { accessibilityViolations } from "../browser.js";
import { test } from "../fixtures.js";
import { withCluster } from "../nodes.js";

/** Holds back the next status, because a new fault would move the elements while axe measures them. */
async function violationsBetweenPolls(page) {
  let onPoll;
  const violations = new Promise((resolve) => (onPoll = resolve)).then(() => accessibilityViolations(page));
  await page.route(/cluster\/status/, async (route) => {
    onPoll();
    await Promise.allSettled([violations]);
    await route.continue();
  });
  return violations;
}

test("a_killed_broker_is_shown_and_recovers", (browser) =>
  withCluster(async ({ base, kill, start }) => {
    const api = new Api(base);
    for (const [name, factor] of Object.entries({ replicated: 3, single: 1 })) {
      await api.call("POST", "/api/v1/topics", JSON.stringify({ name, partitions: 3, replication_factor: factor }));
    }
    browser.base = base;
    const page = await browser.page("brokers", { width: 390, height: 800 });
    const replicas = (id, name) => page.locator(`[data-topic="replicated"] td:nth-of-type(${id})`).getByRole("img", { name });
    const active = await page.locator("[data-voter]", { hasText: "active" }).getAttribute("data-voter");
    // Node 1 serves the page. Sparing the active controller saves the time of an election.
    const victim = active === "3" ? 2 : 3;
    await replicas(victim, "1 leading, 2 in sync").waitFor();

    await kill(victim);
    await page.locator(`[data-node="${victim}"][data-node-state="fenced"]`).waitFor();
    await page.locator('[data-fault="offline_partitions"]').getByText(`Start broker ${victim}.`).waitFor();
    await replicas(victim, "3 down").waitFor();
    assert.deepEqual(await violationsBetweenPolls(page), []);
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= window.innerWidth));

    await page.getByRole("link", { name: "single", exact: true }).press("Enter");
    await page.waitForURL(/topic=single/);
    await page.getByRole("row", { name: `${victim}: down` }).getByRole("link").click();
    await page.getByText("No leader is available for partition").waitFor();
    await page.getByRole("link", { name: "Brokers", exact: true }).click();

    await start(victim);
    await replicas(victim, "3 in sync").waitFor();
    await page.locator('[data-fault$="_partitions"]').first().waitFor({ state: "detached" });
    await page.getByRole("button", { name: "Elect preferred leaders" }).click();
    await page.getByText("Every partition has its preferred leader.").waitFor();
    await replicas(victim, "1 leading, 2 in sync").waitFor();
    await page.unrouteAll({ behavior: "ignoreErrors" });
    await page.close();
  }));
