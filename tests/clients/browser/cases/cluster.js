// The UI on three nodes.
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Api } from "../api.js";
import { test } from "../fixtures.js";
import { check, follow, VIEWPORTS } from "../journey.js";
import { withCluster } from "../nodes.js";

async function checkBothWidths(page, name, ready) {
  for (const viewport of VIEWPORTS) {
    await page.setViewportSize(viewport);
    await check(page, name, ready);
  }
}

test("a_killed_broker_is_shown_and_recovers", (browser) =>
  withCluster(3, async ({ base, kill, start }) => {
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
    await page.locator(`[data-memory="${victim}"]`).getByText(/Connections \d/).waitFor();

    await kill(victim);
    await page.locator(`[data-node="${victim}"][data-node-state="fenced"]`).waitFor();
    await page.locator('[data-fault="offline_partitions"]').getByText(`Start broker ${victim}.`).waitFor();
    await replicas(victim, "3 down").waitFor();
    await checkBothWidths(page, "brokers", page.locator("[data-fault]"));
    await follow(page, "Overview");
    await checkBothWidths(page, "degraded-overview", page.getByRole("link", { name: /under-replicated, [1-9]\d* offline/ }));
    await follow(page, "Topics");
    await page.locator('[data-topic="replicated"]').getByText("3 under-replicated").waitFor();
    await page.locator('[data-topic="single"]').getByText("1 offline").waitFor();
    await follow(page, "Brokers");
    await replicas(victim, "3 down").waitFor();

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

    await api.call("POST", "/api/v1/cluster/moves", JSON.stringify({ topic: "single", replicas: [1] }));
    const balance = page.getByRole("region", { name: "Replica balance" });
    await balance.getByRole("row", { name: /single-\d.*evens out replicas/ }).nth(1).waitFor();
    await balance.getByText("under way").waitFor({ state: "detached" });
    await checkBothWidths(page, "planned-moves", balance.getByRole("table"));
    await balance.getByRole("button", { name: "Balance now" }).click();
    await balance.getByText(/\d+ moves started/).waitFor();
    await balance.getByText("No move would make the cluster more even.").waitFor();
    await page.getByRole("region", { name: "Backups" }).getByText("To take backups, set millstream.archive.url").waitFor();
    await page.close();
  }, ["millstream.balance.max.disk.percent=100"]));

test("backups_show_their_failure_and_take_a_point_on_request", async (browser) => {
  const folder = mkdtempSync(join(tmpdir(), "millstream-backups-"));
  const archive = join(folder, "archive");
  const url = pathToFileURL(archive).href;

  const body = async ({ base }) => {
    browser.base = base;
    const page = await browser.page("brokers");
    const backups = page.getByRole("region", { name: "Backups" });
    const points = backups.getByRole("row", { name: /complete/ });
    await backups.getByText(`The archive is ${url}.`).waitFor();
    await backups.getByText(`the directory ${archive} does not exist`).waitFor();

    mkdirSync(archive);
    await points.waitFor();
    await backups.getByText(/The last complete point is .* old/).waitFor();
    await backups.getByText("has failed").waitFor({ state: "detached" });

    await backups.getByRole("button", { name: "Back up now" }).click();
    await backups.getByText("A new point is complete.").waitFor();
    await points.nth(1).waitFor();
    await checkBothWidths(page, "backups", backups.getByRole("table"));
    await page.close();
  };
  await withCluster(1, body, [`millstream.archive.url=${url}`]).finally(() => rmSync(folder, { recursive: true }));
});
