// Shared by all cases: the case list, the node under test and common locators.
import { Api } from "./api.js";

export const base = process.argv[2];
export const api = new Api(base);
export const INT64_MAX = "9223372036854775807";
export const cases = [];
export const test = (name, run) => cases.push([name, run]);
export const row = (page, id) => page.locator(`tr[data-id="${id}"]`);

/** Waits for the message list and returns `partition:offset` of its rendered rows. */
export async function rowIds(page) {
  await page.locator("tr[data-id]").first().waitFor();
  return page.locator("tr[data-id]").evaluateAll((rows) => rows.map((line) => line.dataset.id));
}

/** An input record for delay-statistics. With `offset`, a timestamp of any length is in milliseconds. */
export const flight = (key, timestamp, delay = 1) => `{"key":"${key}","value":{"delay":${delay}},"timestamp":${timestamp},"offset":0}`;
