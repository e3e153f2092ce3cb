// Timestamps that are not dates, such as microseconds and nanoseconds, are shown as exact numbers.
import assert from "node:assert/strict";
import { api, base, flight, INT64_MAX, row, rowIds, test } from "../fixtures.js";
import { choose } from "../messages.js";

const MICROS = "1700000000123456";
const NANOS = "1700000000123456789";

test("message_times_have_milliseconds_a_zone_and_no_hour_24", async (browser) => {
  const topic = await api.topic();
  await api.write(topic, flight("k", Date.UTC(2001, 0, 14, 23, 15, 0, 7)));
  const page = await browser.page(`topics/${topic}/messages?zone=local&open=0:0`);
  await row(page, "0:0").getByText("2001-01-15 00:15:00.007").waitFor();
  await page.getByRole("article").getByText("2001-01-15 00:15:00.007+01:00").waitFor();
  await page.getByLabel("Time zone").selectOption("utc");
  await page.getByRole("columnheader", { name: "Time (UTC)" }).waitFor();
  await row(page, "0:0").getByText("2001-01-14 23:15:00.007").waitFor();
});

test("messages_show_any_timestamp", async (browser) => {
  const topic = await api.topic();
  const page = await browser.page(`topics/${topic}/messages?from=live&zone=utc`);
  await page.locator('[data-stream="open"]').waitFor();
  const times = [MICROS, NANOS, INT64_MAX];
  await api.write(topic, ...times.map((time) => flight("k", time)), flight("k", 1000));
  const expectAll = async () => {
    for (const [offset, time] of times.entries()) await row(page, `0:${offset}`).getByText(`${time} ms`).waitFor();
    await row(page, "0:3").getByText("1970-01-01 00:00:01.000").waitFor();
  };
  await expectAll();
  await choose(page, "Latest");
  await page.getByRole("button", { name: "Reload" }).waitFor();
  await page.reload();
  await expectAll();
  await row(page, "0:1").click();
  await page.getByRole("article").getByText(`${NANOS} ms`).waitFor();

  // The server would read a start of 19 digits as nanoseconds.
  const start = NANOS.slice(0, -1);
  await page.goto(`${base}/ui/topics/${topic}/messages?from=time:${start}&zone=utc`);
  assert.equal((await rowIds(page))[0], "0:1");
  assert.equal(await page.getByLabel("Start time (UTC)").inputValue(), start);
});

test("status_results_and_chart_show_any_timestamp", async (browser) => {
  const topic = await api.topic();
  const { name } = await api.deploy(topic, { max_future_ms: null, output: await api.topic() });
  await api.write(topic, flight("mixed", 1000), flight("mixed", NANOS), flight("nanos", NANOS));
  const page = await browser.page(`processors/${name}`);
  await page.locator('[data-task="0"]').getByText(`${NANOS} ms`).waitFor();
  await page.getByRole("link", { name: "Results" }).click();
  const start = (BigInt(NANOS) / 60_000n) * 60_000n;
  await page.locator(`[data-key="nanos"][data-window-start="${start}"]`).getByText(`${start} ms`).waitFor();
  await page.getByRole("button", { name: "nanos" }).click();
  await page.getByText(`milliseconds after ${start}`).waitFor();
  await page.locator("canvas").waitFor();
  await page.getByRole("button", { name: "mixed" }).first().click();
  await page.getByText("Not plotted: 1 window").waitFor();
  await api.call("DELETE", `/api/v1/processors/${name}`);
});
