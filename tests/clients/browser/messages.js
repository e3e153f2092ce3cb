// Sample data and steps that the cases of the Messages tab share.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { WAIT_MS } from "./browser.js";
import { api, rowIds } from "./fixtures.js";

const CITIES = ["York", "Hull", "Leeds", "Otley", "Bradford", "Harrogate", "Wakefield"];
const STATUSES = ["paid", "sent", "paid", "refused", "paid"];
export const ORDER_PARTITIONS = 3;

/** The record of order `n`. Every seventh goes to Leeds, and every fifth is refused. */
export function order(n, timestamp) {
  const status = STATUSES[n % STATUSES.length];
  const value =
    `{"order":${9007199254740993n + BigInt(n)},"status":"${status}","amount":${n}.10,` +
    `${status === "refused" ? '"reason":"card expired",' : ""}"items":[{"sku":"KF-${1000 + (n % 89)}","count":2}],` +
    `"to":{"street":"${(n % 90) + 1} Canal Road","city":"${CITIES[n % CITIES.length]}"}}`;
  const headers = `[{"name":"source","value":"${n % 2 === 0 ? "web" : "app"}"}]`;
  return `{"partition":${n % ORDER_PARTITIONS},"timestamp":${timestamp},"key":"c-${10_000 + n}","value":${value},"headers":${headers}}`;
}

export const orderId = (n) => `${n % ORDER_PARTITIONS}:${Math.floor(n / ORDER_PARTITIONS)}`;

/** The integers from `first` to `last`, ascending or descending. */
export const range = (first, last) =>
  Array.from({ length: Math.abs(last - first) + 1 }, (_, n) => first + n * Math.sign(last - first));

/** Creates a topic with one order per minute. By default they end now. */
export async function orderTopic(count, start = Date.now() - count * 60_000) {
  const topic = await api.topic(ORDER_PARTITIONS);
  await api.write(topic, ...range(0, count - 1).map((n) => order(n, start + n * 60_000)));
  return topic;
}

/** Waits until the table has exactly these rows. */
export async function expectRows(page, ids) {
  const isShown = (wanted) => Array.from(document.querySelectorAll("tr[data-id]"), (line) => line.dataset.id).join() === wanted;
  await page.waitForFunction(isShown, ids.join()).catch(async () => assert.deepEqual(await rowIds(page), ids));
}

export const expectOrders = (page, numbers) => expectRows(page, numbers.map(orderId));
export const choose = (scope, name) => scope.getByRole("radio", { name, exact: true }).click();
export const payload = (page, name) => page.locator(`[data-payload="${name}"]`);

/** Presses a button and returns what it has copied. */
export async function copied(page, name) {
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await page.evaluate(() => navigator.clipboard.writeText(""));
  await page.getByRole("button", { name, exact: true }).click();
  // The page writes to the clipboard asynchronously.
  for (const deadline = Date.now() + WAIT_MS; Date.now() < deadline;) {
    const text = await page.evaluate(() => navigator.clipboard.readText());
    if (text !== "") return text;
  }
  return assert.fail(`"${name}" copied nothing`);
}

/** All records of a topic, with keys and values in base64. */
export async function storedRecords(topic) {
  const path = `/api/v1/topics/${topic}/search?order=oldest&key_format=base64&value_format=base64&limit=10000&wait=30000`;
  return JSON.parse(await api.call("GET", path)).records;
}

/** Writes records whose keys and values are strings, arrays of bytes or null. */
export function writeBytes(topic, records) {
  const encode = (bytes = null) => (bytes === null ? null : Buffer.from(bytes).toString("base64"));
  const encoded = records.map((record) => ({ ...record, key: encode(record.key), value: encode(record.value) }));
  return api.call(
    "POST",
    `/api/v1/topics/${topic}/records?key_format=base64&value_format=base64`,
    JSON.stringify({ records: encoded }),
  );
}

/** Confirms the open download dialog, and returns the file's text. */
export async function download(page) {
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("link", { name: "Download", exact: true }).click(),
  ]);
  await page.locator("dialog").waitFor({ state: "detached" });
  return readFileSync(await file.path(), "utf8");
}
