// Tests the display of rejected rows and future event times.
import assert from "node:assert/strict";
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
