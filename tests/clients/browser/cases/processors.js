// Tests the display of rejected rows and future event times.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { component } from "../api.js";
import { accessibilityViolations } from "../browser.js";
import { api, flight, test } from "../fixtures.js";

test("a_rejecting_processor_shows_the_reason_and_its_future_rows", async (browser) => {
  const topic = await api.topic();
  const { name } = await api.deploy(topic);
  await api.write(topic, flight("JFK", Date.UTC(9000, 0)));
  const page = await browser.page("processors");
  const listed = page.locator(`[data-processor="${name}"]`);
  await listed.locator('[data-state="rejecting"]').waitFor();
  await listed.locator('[data-future-rows]:text-is("1")').waitFor();
  const { last_rejection: reason } = JSON.parse(await api.call("GET", `/api/v1/processors/${name}/status`));
  await listed.getByText(reason).waitFor();

  await listed.getByRole("link", { name, exact: true }).click();
  await page.getByRole("alert").getByText(reason).waitFor();
  await page.locator('[data-task="0"]').getByText(reason).waitFor();
  await page.locator('[data-future-rows]:text-is("1")').waitFor();
  await page.getByRole("button", { name: "Pause" }).waitFor();
  assert.deepEqual(await accessibilityViolations(page), []);

  await api.write(topic, flight("JFK", 0));
  await page.locator('h1 ~ [data-state="running"]').waitFor();
  await page.getByText(`Last rejection: ${reason}`).waitFor();
  await api.call("DELETE", `/api/v1/processors/${name}`);
});

test("the_form_sets_keeps_and_removes_the_future_limit", async (browser) => {
  const { name, max_future_ms: serverDefault } = await api.deploy(await api.topic());
  const page = await browser.page(`processors/${name}`);
  const form = page.getByRole("dialog");
  const limit = form.getByLabel("Future event time limit (ms)");
  const save = form.getByRole("button", { name: "Save changes" });
  const limitAfter = async (edit) => {
    await page.getByRole("button", { name: "Edit" }).click();
    await edit();
    await save.click();
    await form.waitFor({ state: "detached" });
    return JSON.parse(await api.call("GET", `/api/v1/processors/${name}`)).max_future_ms;
  };
  const correctInvalidInput = async () => {
    await limit.fill("1h");
    await save.click();
    await form.getByRole("alert").waitFor();
    await limit.fill("0");
  };
  assert.equal(await limitAfter(correctInvalidInput), 0);
  assert.equal(await limitAfter(() => {}), 0);
  assert.equal(await limitAfter(() => form.getByRole("checkbox").uncheck()), null);
  assert.equal(await limitAfter(() => {}), null);
  assert.equal(await limitAfter(() => form.getByRole("checkbox").check()), serverDefault);
  await api.call("DELETE", `/api/v1/processors/${name}`);
});

test("a_module_is_dropped_deployed_and_watched", async (browser) => {
  const topic = await api.topic(1);
  const name = `watched-${crypto.randomUUID().slice(0, 8)}`;
  const page = await browser.page("processors");
  const bytes = readFileSync(component("delay-statistics")).toString("base64");
  const dropped = await page.evaluateHandle((base64) => {
    const transfer = new DataTransfer();
    const content = Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
    transfer.items.add(new File([content], "delay-statistics.wasm", { type: "application/wasm" }));
    return transfer;
  }, bytes);
  await page.dispatchEvent('[data-drop="module"]', "drop", { dataTransfer: dropped });
  await page.getByText(/Uploaded delay-statistics/).waitFor();
  const card = page.getByRole("article", { name: "Module delay-statistics" });
  await card.getByText("value_field").waitFor();
  await card.getByText("default: delay").waitFor();
  assert.match(await card.textContent(), /delay-statistics 0\.1\.0.*aggregator.*(KiB|MiB)/);

  await card.getByRole("button", { name: "Deploy", exact: true }).click();
  const form = page.getByRole("dialog");
  await form.getByLabel("Processor name").fill(name);
  await form.getByLabel("Input topic").fill("there-is-no-such-topic");
  await form.getByLabel("Output topic").fill(`${name}-out`);
  await form.getByLabel("Window").selectOption("hopping");
  await form.getByLabel("Size (ms)").fill("3600000");
  await form.getByText("= 1 h").waitFor();
  await form.getByRole("button", { name: "Deploy processor" }).click();
  await form.getByText("Must be between 1 and the window size").waitFor();
  assert.deepEqual(await accessibilityViolations(page), []);
  await form.getByLabel("Advance (ms)").fill("900000");
  await form.getByRole("button", { name: "Deploy processor" }).click();
  await form.getByRole("alert").first().waitFor();
  await form.getByLabel("Input topic").fill(topic);
  await form.getByRole("button", { name: "Deploy processor" }).click();
  await page.waitForURL(`**/ui/processors/${name}`);
  await page.locator('[data-task="0"] [data-state="running"]').waitFor();
  assert.deepEqual(await accessibilityViolations(page), []);

  const hour = 3_600_000;
  const value = (key, delay, timestamp) => `{"key":"${key}","value":{"delay":${delay}},"timestamp":${timestamp}}`;
  await api.write(topic, value("JFK", 10, hour), value("JFK", 20, hour), value("LAX", 5, hour));
  await page.locator('[data-task="0"][data-position="3"]').waitFor();

  await page.getByRole("link", { name: "Results" }).click();
  const result = (key, start) =>
    page.locator(`tr[data-result][data-key="${key}"][data-window-start="${start}"][data-window-end="${start + hour}"]`);
  await page.locator('[data-results="caught-up"]').waitFor();
  await page.locator('[data-records="12"]').waitFor();
  assert.equal(await page.locator("tr[data-result]").count(), 8, "four windows of two keys");
  const before = JSON.parse(await result("JFK", hour).getAttribute("data-value"));
  assert.equal(before.count, 2);
  await api.write(topic, value("JFK", 60, hour));
  await page.locator(`tr[data-result][data-key="JFK"][data-window-start="${hour}"][data-value*='"count":3']`).waitFor();
  assert.equal(await result("JFK", hour).getAttribute("data-kind"), "update");
  await result("JFK", hour).getByRole("button", { name: "JFK" }).click();
  await page.locator("canvas").waitFor();
  await page.getByLabel("Field").selectOption("count");
  assert.deepEqual(await accessibilityViolations(page), []);
  await page.getByRole("button", { name: "Close the chart" }).click();

  const airports = Array.from({ length: 30 }, (_, n) => value(`A${n}`, n, hour));
  await api.write(topic, ...airports);
  await page.locator('[data-windows="128"]').waitFor();
  const seen = () => page.locator("tr[data-result]").evaluateAll((rows) => rows.map((one) => `${one.dataset.key} ${one.dataset.windowStart}`));
  const all = await seen();
  await page.getByRole("button", { name: "Next page" }).click();
  await page.locator('[data-page="2"]').waitFor();
  all.push(...(await seen()));
  assert.equal(new Set(all).size, 128, "every window is on one page");
  assert.ok(await page.getByRole("button", { name: "Next page" }).isDisabled());
  await page.getByRole("button", { name: "Previous page" }).click();
  await page.locator('[data-page="1"]').waitFor();

  await page.getByRole("button", { name: "Pause", exact: true }).first().click();
  await page.locator('h1 ~ [data-state="paused"]').waitFor();
  await page.locator("h1 ~ div").getByRole("button", { name: "Resume" }).click();
  await page.locator('h1 ~ [data-state="running"]').waitFor();
  await page.getByRole("button", { name: "Delete processor" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel(/Type .* to confirm/).fill(name);
  await dialog.getByRole("button", { name: "Delete processor" }).click();
  await page.waitForURL("**/ui/processors");
  await page.locator(`[data-processor="${name}"]`).waitFor({ state: "detached" });
});

test("a_module_trap_appears_in_the_logs", async (browser) => {
  const topic = await api.topic(1);
  const name = `breaks-${crypto.randomUUID().slice(0, 8)}`;
  const { sha256 } = await api.upload("evil");
  const spec = {
    module: sha256,
    input: topic,
    from: "earliest",
    output: `${name}-out`,
    window: { type: "tumbling", size_ms: 60_000, grace_ms: 0 },
    emit: "update",
  };
  await api.call("PUT", `/api/v1/processors/${name}`, JSON.stringify(spec));
  const page = await browser.page(`processors/${name}/logs`);
  await page.locator('[data-stream="open"]').waitFor();
  await api.call(
    "POST",
    `/api/v1/topics/${topic}/records?value_format=text`,
    '{"records":[{"key":"k","value":"trap so that it is logged"}]}',
  );
  const entry = page.locator('tr[data-level="error"]').first();
  await entry.getByText("so that it is logged").waitFor();
  await page.getByLabel("Level").selectOption("error");
  await page.waitForURL("**/logs?level=error");
  await entry.waitFor();
  assert.deepEqual(await accessibilityViolations(page), []);
  await page.getByRole("link", { name: "Status" }).click();
  await page.locator('[data-task="0"][data-position="1"]').waitFor();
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
