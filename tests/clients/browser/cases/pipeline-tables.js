// Pipelines with tables, `top`, `sort` or several inputs, in the editor and on their page.
import assert from "node:assert/strict";
import { editorText, pipelineEditor, setText } from "../editor.js";
import { api, test } from "../fixtures.js";
import { check, follow, journey, press } from "../journey.js";
import { save, unique } from "../processors.js";

const apply = (name, text) => api.call("PUT", `/api/v1/pipelines/${name}`, text, { "content-type": "application/yaml" });
const remove = (name) => api.call("DELETE", `/api/v1/pipelines/${name}`);
const write = (topic, ...rows) => api.write(topic, ...rows.map(([key, value]) => JSON.stringify({ key, value })));

async function topicWith(...rows) {
  const topic = await api.topic();
  await write(topic, ...rows);
  return topic;
}

const sales = () => topicWith(["1", { shop: "north", price: 5 }], ["2", { shop: "south", price: 9 }], ["3", { shop: "north", price: 7 }], ["2", null]);

journey("pipelines_a_table_shows_its_processors_and_current_rows", async ({ open }) => {
  const name = unique("revenue");
  const customers = await topicWith(["ada", { country: "GB" }], ["bo", { country: "SE" }]);
  const orders = await topicWith(["1", { customer: "ada", total: 10 }], ["2", { customer: "bo", total: 4 }], ["3", { total: 1 }]);
  await apply(
    name,
    `from: ${orders}
steps:
  - table: {}
  - join: { topic: ${customers}, on: value.customer, as: buyer }
  - key: value.buyer.country
  - aggregate: { window: { type: global }, fields: { last_at: max(timestamp_ms), revenue: sum(value.total) } }
  - filter: value.revenue > 0
to: ${name}-out
`,
  );

  const page = await open(`pipelines/${name}`);
  await page.locator('[data-bar="GB"]').getByText("10", { exact: true }).waitFor();
  await page.locator('[data-bar="SE"]').waitFor();
  await page.locator(`[data-step="3"] [data-tracker="${name}.join.rows"]`).getByText("lag 0").waitFor();
  await page.locator(`.steps > li:last-child [data-tracker="${name}.aggregate.rows"]`).waitFor();
  await page.locator('[data-step="3"]').getByRole("link", { name: "State" }).waitFor();
  await check(page, "pipeline-table", page.locator('[data-step="1"] [data-rejected="1"]'));

  await write(orders, ["2", null], ["1", { customer: "ada", total: 12 }]);
  await page.locator('[data-bar="GB"]').getByText("12", { exact: true }).waitFor();
  await page.locator('[data-results][data-windows="1"]').waitFor();

  await follow(page.locator('[data-step="1"] [data-rejected]'), `${name}.source`);
  await page.locator("[data-dead-letter]").waitFor();
  await remove(name);
});

test("pipelines_the_preview_of_a_table_has_last_updates_and_tombstones", async (browser) => {
  const page = await browser.page(`pipelines/-/new?recipe=table&topic=${await sales()}`);
  await page.locator('[data-sample="0"]').getByText("4 records, including 1 tombstone").waitFor();

  const totals = page.locator('[data-sample="2"] [data-key]');
  await check(page, "pipeline-table-preview", totals);
  assert.deepEqual(await totals.evaluateAll((rows) => rows.map(({ dataset }) => [dataset.key, dataset.value])), [
    ["north", '{"rows":2,"total":12}'],
    ["south", "null"],
  ]);
});

journey("pipelines_the_top_ten_are_listed", async ({ open }) => {
  const name = unique("top");
  const topic = await topicWith(["1", { shop: "north", price: 5 }], ["2", { shop: "north", price: 7 }]);
  const page = await open(`pipelines/-/new?recipe=top&topic=${topic}&name=${name}`);
  await press(page, "Review the plan");
  await save(page, "Apply");

  const prices = page.locator('[data-list="largest"] [data-field="price"]');
  await check(page, "pipeline-top", prices.nth(1));
  assert.deepEqual(await prices.allTextContents(), ["7", "5"]);
  await remove(name);
});

test("pipelines_the_table_recipe_reads_change_events", async (browser) => {
  const insertion = { before: null, after: { id: 1, shop: "north", price: 5 }, op: "c", ts_ms: 1 };
  const page = await browser.page(`pipelines/-/new?recipe=table&topic=${await topicWith(['{"id":1}', insertion])}`);

  await page.locator(`[data-sample="2"] [data-key="north"][data-value='{"rows":1,"total":5}']`).waitFor();
});

journey("pipelines_several_inputs_wait_in_a_sort", async ({ open }) => {
  const name = unique("logins");
  const inputs = [await topicWith(["ada", { device: 1 }]), await topicWith(["bo", { device: 2 }])];
  await apply(name, `from: [${inputs.join(", ")}]\nsteps:\n  - set: { via: topic }\n  - sort: { grace: 1h }\nto: ${name}-out\n`);

  const page = await open(`pipelines/${name}`);
  for (const input of inputs) await page.locator(`[data-input="${input}"]`).getByText("lag 0").waitFor();
  const sort = page.locator('[data-step="1"][data-received="2"]');
  await check(page, "pipeline-inputs", sort.locator("[data-waiting]"));
  assert.equal(await sort.getByRole("link", { name: "State" }).count(), 0);

  await press(sort, "Close windows");
  await save(page, "Close windows");
  await page.locator('[data-results][data-windows="2"]').waitFor();
  await remove(name);
});

test("pipelines_a_pasted_file_is_named_completed_and_warned_about", async (browser) => {
  const page = await browser.page("pipelines/-/new");
  const editor = pipelineEditor(page);
  await setText(
    editor,
    `pipelines:
  daily:
    from: ${await sales()}
    to: daily-out
    steps:
      - aggregate: { window: { type: tumbling, size: 1d }, emit: final, fields: { sales: count() } }`,
  );
  await page.getByText("or for “Close windows” on the pipeline's page").waitFor();
  assert.equal(await page.getByLabel("Name", { exact: true }).inputValue(), "daily");

  await editor.pressSequentially("\n- filter: math.sq");
  await page.getByRole("option", { name: "math.sqrt" }).click();
  assert.match(await editorText(editor), /\n {6}- filter: math\.sqrt$/);
});
