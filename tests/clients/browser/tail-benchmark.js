// Measures the frame times of the live view while a topic receives messages.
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
async function feed(topic, perSecond) {
  const start = performance.now();
  let sent = 0;
  while (performance.now() - start < seconds * 1000) {
    await sleep(BATCH_MS);
    const due = Math.min(perSecond, Math.floor(((performance.now() - start) / 1000) * perSecond) - sent);
    if (due > 0) await api.write(topic, ...Array.from({ length: due }, (_, n) => order(sent + n, Date.now())));
    sent += due;
  }
  return sent;
}

async function measure(browser, perSecond, search = {}) {
  const topic = await api.topic(ORDER_PARTITIONS);
  const page = await browser.page(`topics/${topic}/messages?${new URLSearchParams({ from: "live", ...search })}`);
  await page.locator('[data-stream="open"]').waitFor();
  await page.evaluate(recordFrames);
  const sent = await feed(topic, perSecond);
  const fedAt = performance.now();
  await page.waitForFunction((count) => document.querySelector(`[data-received="${count}"]`) !== null, sent);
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
    idle: await measure(browser, 0),
    unfiltered: await measure(browser, rate),
    // Every message matches, so every row is highlighted.
    filtered: await measure(browser, rate, { text: "canal", filter: "value.amount > 0" }),
  });
} finally {
  await browser.close();
}
