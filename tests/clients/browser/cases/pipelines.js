// The editor of pipelines, and the page of a running one.
import assert from "node:assert/strict";
import { editorText, pipelineEditor, setText } from "../editor.js";
import { api, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { range } from "../messages.js";
import { save, unique } from "../processors.js";

const order = (country, total, timestamp) => JSON.stringify({ value: { country, total }, timestamp });
const textOf = (name) => api.call("GET", `/api/v1/pipelines/${name}`);

const revenue = (name, input) => `from: ${input}
steps:
  - filter: value.total > 0
  - route:
      - when: value.total >= 1000
        to: ${name}-large
  - key: value.country
  - aggregate:
      name: per-minute
      window: { type: tumbling, size: 1m }
      fields:
        orders: count()
        revenue: sum(value.total)
to: ${name}-out
`;

const COUNTING = `steps:
  - key: value.country
  - aggregate: { window: { type: global }, fields: { orders: count() } }`;

/** Two orders count. The others are dropped, routed, and rejected for their missing total. */
async function orders() {
  const topic = await api.topic();
  await api.write(topic, order("DE", 10, 0), order("FR", 5, 1), order("DE", 0, 2), order("DE", 5000, 3), order("FR", undefined, 4));
  return topic;
}

async function compactedTopic() {
  const name = unique("table");
  await api.call("POST", "/api/v1/topics", JSON.stringify({ name, partitions: 1, configs: { "cleanup.policy": "compact" } }));
  return name;
}

journey("pipelines_one_is_written_watched_and_deleted", async ({ open }) => {
  const [name, input] = [unique("revenue"), await orders()];
  const page = await open("pipelines");
  await follow(page, "Create a pipeline");
  await page.getByLabel("Name", { exact: true }).fill(name);
  await setText(pipelineEditor(page), revenue(name, input).replace("filter: value.total > 0", "filter: !(value.total <= 0)"));
  await check(page, "pipeline-error", page.locator(".cm-line:nth-child(3) .cm-lintRange-error"));
  await press(page, "Correct line 3");
  await page.locator('[data-sample="0"][data-records="3"][data-rejected="1"]').waitFor();
  await page.locator('form [data-rejecting="3"] code').first().waitFor();
  await checkLayout(page, "pipeline-preview", page.locator('[data-sample="3"] [data-key="FR"]'));
  await press(page, "Review the plan");
  await checkLayout(page, "pipeline-plan", page.locator('[data-plan="create"]').getByText(`${name}-out`).first());
  await assert.rejects(textOf(name), /404/);
  await save(page, "Apply");

  const germany = page.locator('[data-results] [data-key="DE"]');
  await germany.locator('[data-field="revenue"]:text-is("10")').waitFor();
  await api.write(input, order("DE", 7, 5));
  await germany.locator('[data-field="revenue"]:text-is("17")').waitFor();
  assert.equal(await germany.count(), 1);
  await page.locator('[data-step="0"][data-received="6"] [data-rejected="1"]').waitFor();
  await page.locator('[data-step="1"] .side').getByText(`${name}-large`).waitFor();
  await page.locator(`[data-step="3"] [data-repartition="${name}.per-minute.repartition"]`).waitFor();
  await page.locator('[data-step="3"] [data-waiting="60000"]').waitFor();
  await page.getByLabel("Field").selectOption("revenue");
  const chart = page.getByRole("img", { name: "revenue by window" });
  await chart.getByText(/DE\s*17\s*FR\s*5/).waitFor();
  await check(page, "pipeline", chart.locator("canvas"));

  await follow(page, "Settings");
  await checkLayout(page, "pipeline-text", page.getByText("revenue: sum(value.total)"));
  await press(page, "Delete pipeline");
  await page.getByLabel(/to confirm/).fill(name);
  await save(page, "Delete pipeline");
  await assert.rejects(textOf(name), /404/);
});

test("pipelines_an_edit_loses_neither_text_nor_state_without_asking", async (browser) => {
  const name = unique("revenue");
  const text = revenue(name, await orders());
  await api.call("PUT", `/api/v1/pipelines/${name}`, text, { "content-type": "application/yaml" });
  const page = await browser.page(`processors/${name}.per-minute/settings`);
  await page.getByRole("heading", { name: "Deployment" }).waitFor();
  assert.equal(await page.getByRole("main").getByRole("button").count(), 0);
  await follow(page, name);
  await page.locator('[data-results][data-windows="2"]').waitFor();
  await press(page, "Pause");
  await page.locator('.head [data-state="paused"]').waitFor();
  await press(page, "Resume");
  await page.getByRole("button", { name: "Pause" }).waitFor();

  await follow(page, "Edit");
  const edited = text.replace("size: 1m", "size: 5m");
  await setText(pipelineEditor(page), edited);
  await follow(page, "Topics");
  await press(page.getByRole("dialog", { name: "Discard your changes?" }), "Cancel");
  await press(page, "Review the plan");
  await check(page, "pipeline-replay", page.locator('[data-plan="replay"]').getByText("per-minute").first());
  assert.ok(await page.getByRole("button", { name: "Apply and replay" }).isDisabled());
  await page.getByLabel(/to confirm/).fill(name);
  await save(page, "Apply and replay");
  assert.equal(await textOf(name), edited);
  await page.getByText("Not plotted: 2 results with another window size.").waitFor();
  await follow(page, "Pipelines");
  await checkLayout(page, "pipelines", page.locator(`[data-pipeline="${name}"]`));
  await api.call("DELETE", `/api/v1/pipelines/${name}`);
});

test("pipelines_say_that_tasks_are_restoring", async (browser) => {
  const name = unique("revenue");
  await api.call("PUT", `/api/v1/pipelines/${name}`, revenue(name, await orders()), { "content-type": "application/yaml" });
  // A real restore is over too soon.
  const status = JSON.parse(await api.call("GET", `/api/v1/pipelines/${name}/status`));
  for (const stage of status.processors) Object.assign(stage, { state: "running", restoring_tasks: 2 });
  await browser.context.route(`**/api/v1/pipelines/${name}/status`, (route) => route.fulfill({ json: status }));

  const page = await browser.page(`pipelines/${name}`);
  await page.locator(`[data-processor="${name}.per-minute"] [data-state="restoring"]`).waitFor();
  await check(page, "pipeline-restoring", page.getByText("Results wait for 4 tasks"));
  await api.call("DELETE", `/api/v1/pipelines/${name}`);
});

journey("pipelines_are_on_the_overview_and_hold_their_parts", async ({ open }) => {
  // The name puts it on the first page of each list.
  const name = unique("a-revenue");
  await api.call("PUT", `/api/v1/pipelines/${name}`, `from: ${await orders()}\n${COUNTING}\nto: ${name}-out`, { "content-type": "application/yaml" });
  const page = await open("");
  await checkLayout(page, "overview-pipelines", page.locator(`[data-pipeline="${name}"]`));

  for (const [list, path, part] of [
    ["Topics", "topics?internal=shown&sort=name", `[data-topic^="${name}."]`],
    ["Processors", "processors", `[data-processor^="${name}."]`],
    ["Transactions", "transactions", `[data-transaction*="${name}."]`],
  ]) {
    await page.goto(`${api.base}/ui/${path}`);
    const parts = page.getByRole("table", { name: list }).locator(`[data-parts="${name}"]`);
    await parts.waitFor();
    await page.locator(part).first().waitFor({ state: "detached" });

    await parts.getByRole("button", { name: "Show" }).click();
    await checkLayout(page, `parts-${list}`, parts.locator(part));
  }
  await api.call("DELETE", `/api/v1/pipelines/${name}`);
});

test("pipelines_a_long_output_is_plotted_whole_on_request", async (browser) => {
  const name = unique("revenue");
  const input = await api.topic();
  for (const minute of range(0, 10)) await api.write(input, ...range(1, 5000).map(() => order("DE", 1, minute * 60_000)));
  await api.call("PUT", `/api/v1/pipelines/${name}`, revenue(name, input), { "content-type": "application/yaml" });

  const page = await browser.page(`pipelines/${name}?read=all`);
  const whole = page.locator('[data-results][data-records="55000"][data-windows="11"]');
  await whole.waitFor();

  await page.goto(`${api.base}/ui/pipelines/${name}`);
  await press(page, "Read all results");
  await whole.waitFor();
  await api.call("DELETE", `/api/v1/pipelines/${name}`);
});

test("pipelines_the_recipes_are_valid_and_the_editor_works_by_keyboard", async (browser) => {
  const [input, table] = [await orders(), await compactedTopic()];
  const page = await browser.page("pipelines/-/new");
  const area = pipelineEditor(page);
  await area.waitFor();
  const recipes = await page.getByRole("navigation", { name: "Recipes" }).getByRole("link").all();
  assert.ok(recipes.length > 1);
  // The first recipe is open already, so it comes last.
  for (const link of recipes.toReversed()) {
    const before = await area.elementHandle();
    await link.click();
    await page.waitForFunction((old) => !old.isConnected, before);
    const text = (await editorText(area)).replace("from: orders", `from: ${input}`).replace("topic: countries", `topic: ${table}`);
    const { errors } = JSON.parse(await api.call("POST", "/api/v1/pipeline-preview", JSON.stringify({ text })));
    assert.deepEqual({ text, errors }, { text, errors: [] });
  }

  await page.getByLabel("Name").press("Tab");
  await page.keyboard.press("ControlOrMeta+a");
  await page.keyboard.type("steps:\n- map:\na: 1\n");
  await page.keyboard.press("Shift+Tab");
  await page.keyboard.type("b");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Escape");
  await page.keyboard.press("Tab");
  assert.equal(await editorText(area), "steps:\n  - map:\n      a: 1\n      b");
  assert.ok(await area.evaluate((element) => !element.matches(":focus")));
  await follow(page, "Topics");
  await press(page, "Discard changes");
  await page.waitForURL("**/ui/topics");
});
