// Measures the frame times of the live messages and of a processor's results while a topic receives messages.
//
//     node tests/clients/browser/tail-benchmark.js BASE_URL [MESSAGES_PER_SECOND] [SECONDS]
//
// A smooth page has a frame every 16.7 ms. The idle row shows what the machine adds by itself.
import { setTimeout as sleep } from "node:timers/promises";
import { Browser } from "./browser.js";
import { api, base } from "./fixtures.js";
import { order, ORDER_PARTITIONS } from "./messages.js";

const [rate = 5000, seconds = 10] = process.argv.slice(3).map(Number);
const BATCH_MS = 20;
const STUTTER_MS = 50;
const RESULT_KEYS = 1000;

/** Runs in the browser. */
function recordFrames() {
  window.frameStarts = [];
  const onFrame = (time) => {
    window.frameStarts.push(time);
    requestAnimationFrame(onFrame);
  };
  requestAnimationFrame(onFrame);
}

/** Writes at a steady rate, and catches up after a slow request. Returns the number of messages. */
async function feed(topic, perSecond, record) {
  const start = performance.now();
  let sent = 0;
  while (performance.now() - start < seconds * 1000) {
    await sleep(BATCH_MS);
    const due = Math.min(perSecond, Math.floor(((performance.now() - start) / 1000) * perSecond) - sent);
    if (due > 0) await api.write(topic, ...Array.from({ length: due }, (_, n) => record(sent + n, Date.now())));
    sent += due;
  }
  return sent;
}

async function measureMessages(browser, perSecond, search = {}) {
  const topic = await api.topic(ORDER_PARTITIONS);
  const page = await browser.page(`topics/${topic}/messages?${new URLSearchParams({ from: "live", ...search })}`);
  await page.locator('[data-stream="open"]').waitFor();
  return measure(page, { topic, perSecond, record: order, counter: "data-received" });
}

/** The worst case for the page: every result is a new window. */
function windowResult(n) {
  const start = Math.floor(n / RESULT_KEYS) * 60_000;
  const headers = Object.entries({ start, end: start + 60_000, kind: "update" }).map(([name, value]) => ({
    name: `window.${name}`,
    value: String(value),
  }));
  return JSON.stringify({ key: `sensor-${n % RESULT_KEYS}`, value: { count: n % 97, minimum: n % 13, average: n / 8 }, headers });
}

/** Writes to the output topic directly, so that the module's speed does not limit the rate. */
async function measureResults(browser, tab) {
  const topic = await api.topic();
  const { name } = await api.deploy(await api.topic(), { output: topic });
  const page = await browser.page(`processors/${name}${tab}`);
  await page.getByText("No results yet").waitFor();
  const figures = await measure(page, { topic, perSecond: rate, record: windowResult, counter: "data-records" });
  await api.call("DELETE", `/api/v1/processors/${name}`);
  return figures;
}

/** `counter` is the attribute in which the page counts the messages that it has received. */
async function measure(page, { topic, perSecond, record, counter }) {
  await page.evaluate(recordFrames);
  const sent = await feed(topic, perSecond, record);
  const fedAt = performance.now();
  await page.waitForFunction((selector) => document.querySelector(selector) !== null, `[${counter}="${sent}"]`);
  const lagMs = performance.now() - fedAt;
  const starts = await page.evaluate(() => window.frameStarts);
  await page.close();
  await api.call("DELETE", `/api/v1/topics/${topic}`);

  const frames = starts
    .slice(1)
    .map((time, index) => time - starts[index])
    .toSorted((a, b) => a - b);
  const quantile = (share) => Number(frames[Math.floor((frames.length - 1) * share)].toFixed(1));
  return {
    received: sent,
    frames: frames.length,
    "p50 ms": quantile(0.5),
    "p99 ms": quantile(0.99),
    "max ms": quantile(1),
    [`over ${STUTTER_MS} ms`]: frames.filter((millis) => Math.round(millis) > STUTTER_MS).length,
    "final lag ms": Math.round(lagMs),
  };
}

const browser = await Browser.open(base);
try {
  console.log(`${rate} messages per second for ${seconds} seconds`);
  console.table({
    idle: await measureMessages(browser, 0),
    unfiltered: await measureMessages(browser, rate),
    // Every message matches, so every row is highlighted.
    filtered: await measureMessages(browser, rate, { text: "canal", filter: "value.amount > 0" }),
    "result table": await measureResults(browser, "/results"),
    "result bars": await measureResults(browser, ""),
  });
} finally {
  await browser.close();
}
