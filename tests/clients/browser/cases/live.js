// Views that follow a topic: in many tabs, while partitions are added, and while records are deleted.
import assert from "node:assert/strict";
import { Api } from "../api.js";
import { withPlainHost } from "../browser.js";
import { api, flight, test } from "../fixtures.js";
import { follow } from "../journey.js";
import { expectRows, range } from "../messages.js";
import { withCluster } from "../nodes.js";

const isOpen = (page) => page.locator('[data-stream="open"]').waitFor();
const hasReceived = (page, count) => page.locator(`[data-received="${count}"]`).waitFor();

/** Headless pages are always visible. */
function setHidden(page, isHidden) {
  return page.evaluate((value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, isHidden);
}

function followInTabs(browser, tabCount) {
  return withCluster(1, async ({ base }) => {
    const node = new Api(base);
    const topic = await node.topic(3);
    const write = (partitions) =>
      node.write(topic, ...range(0, partitions - 1).flatMap((partition) => ["wanted", "other"].map((value) => JSON.stringify({ partition, value }))));
    await write(3);

    browser.base = withPlainHost(base);
    const tabs = [];
    for (const number of range(1, tabCount)) {
      const isFiltered = number % 2 === 1;
      const page = await browser.page(`topics/${topic}/messages?from=live${isFiltered ? "&text=wanted" : ""}`, { width: 400, height: 300 });
      await isOpen(page);
      if (number <= tabCount / 4) await setHidden(page, true);
      tabs.push({ page, isFiltered });
    }
    assert.equal(await tabs[0].page.evaluate(() => window.isSecureContext), false);

    const expectWanted = (count) => Promise.all(tabs.map(({ page, isFiltered }) => hasReceived(page, isFiltered ? count : 2 * count)));
    await node.call("POST", `/api/v1/topics/${topic}/partitions`, '{"count":6}');
    await write(6);
    await expectWanted(6);

    // The first tab takes the stream back from the last.
    const streaming = tabs[0].page.waitForRequest((request) => request.headers().accept === "text/event-stream");
    await setHidden(tabs[0].page, false);
    await streaming;
    await write(6);
    await expectWanted(12);

    await Promise.all(tabs.map(({ page }) => page.close()));
  });
}

// Six streams would use up the connections, so CI can do with the cheaper case.
test("eight_tabs_follow_a_growing_topic_over_plain_http", (browser) => followInTabs(browser, 8));
test("twenty_tabs_follow_a_growing_topic_over_plain_http", (browser) => followInTabs(browser, 20));

test("a_live_view_goes_on_behind_deleted_messages", async (browser) => {
  const topic = await api.topic();
  const page = await browser.page(`topics/${topic}/messages?from=live`);
  await isOpen(page);

  await page.route(/\/records\?/, (route) => route.abort());
  await setHidden(page, true);
  await page.locator('[data-stream="waiting"]').waitFor();
  await api.write(topic, '{"value":0}', '{"value":1}', '{"value":2}');
  await api.call("DELETE", `/api/v1/topics/${topic}/records`, '{"partitions":[{"partition":0,"before":2}]}');
  await page.unrouteAll();

  await expectRows(page, ["0:2"]);
  await page.getByText("Some messages were deleted").waitFor();
});

test("a_hidden_tab_polls_for_logs_and_results", async (browser) => {
  const topic = await api.topic();
  const { name } = await api.deploy(topic);
  await browser.context.addInitScript(() => Object.defineProperty(document, "hidden", { value: true }));
  await browser.context.route("**/api/**", (route) => (route.request().headers().accept === "text/event-stream" ? route.abort() : route.continue()));

  const page = await browser.page(`processors/${name}/logs`);
  await page.getByText("starting version 1").waitFor();

  await follow(page, "Results");
  await api.write(topic, flight("JFK", 0));
  await page.locator('[data-results="caught-up"] [data-key="JFK"]').waitFor();
  await api.call("DELETE", `/api/v1/processors/${name}`);
});
