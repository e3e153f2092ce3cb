// Every page on a phone and on a laptop, with long names and 1,000 partitions.
// Set SCREENSHOTS to a directory to save an image of each checked state.
import assert from "node:assert/strict";
import { join } from "node:path";
import { api, base, flight, row, rowIds, test } from "../fixtures.js";

const VIEWPORTS = [
  { width: 390, height: 800 },
  { width: 1280, height: 800 },
];
const PARTITIONS = 1000;

/** Runs in the browser. Lists sideways scrolling, cut-off headers and times, and panels outside the screen. */
function layoutFaults() {
  const faults = [];
  const mustFit =
    "html, dialog, aside, [role=grid], [role=rowgroup], [role=columnheader], [role=gridcell]:nth-child(3), th, :has(> .stacked)";
  for (const element of document.querySelectorAll(mustFit)) {
    const range = document.createRange();
    range.selectNodeContents(element);
    // scrollWidth misses text that overflows only into the padding, where it is already cut off.
    const { paddingLeft, paddingRight, textOverflow } = getComputedStyle(element);
    const space = element.getBoundingClientRect().width - parseFloat(paddingLeft) - parseFloat(paddingRight);
    const hasEllipsis = textOverflow === "ellipsis" && space > 0 && range.getBoundingClientRect().width > space;
    if (hasEllipsis || element.scrollWidth > element.clientWidth) {
      faults.push(`too wide: ${element.localName} ${element.textContent.trim().slice(0, 40)}`);
    }
  }
  for (const element of document.querySelectorAll("aside h2, figcaption")) {
    const { top, bottom } = element.getBoundingClientRect();
    if (top < 0 || bottom > window.innerHeight) faults.push(`off screen: ${element.textContent.slice(0, 40)}`);
  }
  return faults;
}

async function checkLayout(page, name, ready) {
  await ready.first().waitFor();
  const label = `${page.viewportSize().width}-${name}`;
  if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `${label}.png`) });
  assert.deepEqual({ [label]: await page.evaluate(layoutFaults) }, { [label]: [] });
}

async function checkDialog(page, button) {
  await page.getByRole("button", { name: button, exact: true }).click();
  await checkLayout(page, button.toLowerCase().replace(" ", "-"), page.getByRole("dialog"));
  await page.getByRole("button", { name: "Close", exact: true }).click();
  await page.locator("dialog").waitFor({ state: "detached" });
}

const follow = (page, name) => page.getByRole("link", { name, exact: true }).first().click();

test("pages_fit_a_phone_and_a_laptop", async (browser) => {
  const long = crypto.randomUUID().replaceAll("-", "").repeat(6);
  const topic = await api.topic(1, long);
  const { name, dead_letter_topic: deadLetters } = await api.deploy(topic);
  const invalid = JSON.stringify({ key: long, value: long, timestamp: 0, headers: [{ name: long, value: long }] });
  await api.write(topic, invalid, flight(long, 0), ...Array.from({ length: 40 }, (_, n) => flight("JFK", n * 60_000, n)));
  for (const viewport of VIEWPORTS) {
    const page = await browser.page("", viewport);
    await checkLayout(page, "overview", page.locator("[data-broker]"));
    await follow(page, "Brokers");
    await page.getByLabel("Filter by topic").fill(topic);
    await checkLayout(page, "brokers", page.locator(`[data-topic="${topic}"]`));
    await follow(page, "Topics");
    await checkLayout(page, "topics", page.locator(`[data-topic="${topic}"] button`));
    await checkDialog(page, "Create topic");
    await follow(page, topic);
    await checkLayout(page, "messages", row(page, "0:0"));
    await checkDialog(page, "Produce");
    await checkDialog(page, "Delete topic");
    await follow(page, "Configuration");
    await checkLayout(page, "configuration", page.locator("td code"));
    await follow(page, "Processors");
    await page.locator("[data-module]").first().waitFor();
    await checkLayout(page, "processors", page.locator(`[data-processor="${name}"]`));
    await follow(page, name);
    await checkLayout(page, "status", page.locator('[data-position="42"]'));
    await checkDialog(page, "Edit");
    await follow(page, "Logs");
    await checkLayout(page, "logs", page.locator('[data-stream="open"]'));
    await follow(page, "Results");
    await checkLayout(page, "results", page.locator('[data-windows="41"]'));
    await page.getByRole("button", { name: "JFK" }).last().click();
    await checkLayout(page, "chart", page.locator("canvas"));
    await follow(page, "Status");
    await follow(page, deadLetters);
    await row(page, "0:0").click();
    await checkLayout(page, "dead-letter", page.locator("aside table"));
    await page.close();
  }
  await api.call("DELETE", `/api/v1/processors/${name}`);
});

/** Runs in the browser. Whether the chart has opaque pixels in the current text color (axes) and link color (line). */
function chartMatchesTheme() {
  const canvas = document.querySelector("canvas");
  if (canvas === null) return false;
  const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
  return ["body", "h1 a"].every((selector) => {
    const color = getComputedStyle(document.querySelector(selector)).color.match(/\d+/g).map(Number);
    for (let at = 0; at < data.length; at += 4) {
      if (data[at + 3] > 150 && color.every((value, channel) => Math.abs(data[at + channel] - value) < 4)) return true;
    }
    return false;
  });
}

test("an_open_chart_follows_the_theme", async (browser) => {
  const topic = await api.topic();
  const { name } = await api.deploy(topic);
  await api.write(topic, flight("JFK", 0), flight("JFK", 60_000));
  const page = await browser.page(`processors/${name}/results?chart=JFK`);
  await page.waitForFunction(chartMatchesTheme);
  await page.emulateMedia({ colorScheme: "dark" });
  await page.waitForFunction(chartMatchesTheme);
  await page.getByLabel("Theme").selectOption("light");
  await page.waitForFunction(chartMatchesTheme);
  await api.call("DELETE", `/api/v1/processors/${name}`);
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
    await checkLayout(page, "partitions", page.locator('tr[data-partition="999"]'));
    await page.goto(`${base}/ui/processors/${name}/results`);
    await checkLayout(page, "many-results", page.locator(`[data-results="caught-up"][data-windows="${1031 + round}"]`));
    await page.close();
  }
  await api.call("DELETE", `/api/v1/processors/${name}`);
  await api.call("DELETE", `/api/v1/topics/${topic}`);
});
