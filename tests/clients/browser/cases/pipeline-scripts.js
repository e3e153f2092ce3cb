// JavaScript in the editor of pipelines.
import assert from "node:assert/strict";
import { WAIT_MS } from "../browser.js";
import { editorText, paste, pipelineEditor, setText } from "../editor.js";
import { api, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { fill, save, unique } from "../processors.js";

/** The node may have to compile the interpreter first. */
const FIRST_SCRIPT = { timeout: 5 * WAIT_MS };

const READINGS = `date,sensor,degrees
2024-03-01,roof,9
2024-03-01,roof,10
2024-03-01,cellar,4
2024-03-01,roof,23
2024-03-02,roof,7
`;

/** Its mistake is that `sort` compares numbers as text. */
const medianPipeline = (topic) => `from: ${topic}
steps:
  - key: value.sensor
  - aggregate:
      window: { type: calendar, unit: day }
      code: |
        import { aggregator } from "millstream";

        export default aggregator({
          name: "median",
          read: (row) => row.json().degrees,
          begin: () => [],
          fold: (all, degrees) => [...all, degrees],
          merge: (left, right) => [...left, ...right],
          fire: (window, all, output) => {
            all.sort();
            const median = all[Math.floor(all.length / 2)];
            output.emit(window.key, JSON.stringify({ median }));
          },
        });
to: ${topic}-medians
`;

const suggestion = (page, name) => page.locator("[data-editor] [aria-selected=true] .cm-completionLabel").getByText(name, { exact: true });

journey("pipelines_a_newcomer_debugs_an_aggregator", async ({ open }) => {
  const topic = unique("readings");
  const page = await open("topics?dialog=import");
  await page.getByLabel("Choose a file").setInputFiles({ name: `${topic}.csv`, mimeType: "text/csv", buffer: Buffer.from(READINGS) });
  await fill(page, { Time: "date" });
  await press(page, "Import 5 messages");
  await follow(page, "Show messages");
  // Readers see a transaction a moment after its response.
  await api.call("GET", `/api/v1/topics/${topic}/records?wait=30000`);

  await page.goto(`${api.base}/ui/pipelines/-/new`);
  await page.getByLabel("Fit the recipes to a topic").selectOption(topic);
  const editor = pipelineEditor(page);
  await editor.getByText(`from: ${topic}`).waitFor();
  await follow(page, "Aggregator in JavaScript");
  await editor.getByText("name: mean").waitFor();

  await page.getByText("10 records", { exact: true }).click(FIRST_SCRIPT);
  const result = (value) => page.locator(`[data-sample="1"] [data-value='${JSON.stringify(value)}']`).first();
  await result({ mean: 14, count: 3 }).waitFor();

  const text = medianPipeline(topic);
  await setText(editor, text.replace("json().degrees", "json().reading.degrees"));
  await checkLayout(page, "script-rejecting", editor.locator(".cm-line:has(.cm-lintRange-warning)", { hasText: "reading.degrees" }));

  await setText(editor, text);
  await result({ median: 23 }).waitFor();
  await editor.getByText("all.sort();").click();
  await page.keyboard.press("End");
  await page.keyboard.type('\nconsole.log(all.join(" < "));');
  await check(page, "script-printed", page.locator('[data-preview="current"] [data-printed="1"]').getByText("10 < 23 < 9"));

  await setText(editor, text.replace("sort()", "sort((a, b) => a - b)"));
  await result({ median: 10 }).waitFor();
  await page.getByLabel("Name", { exact: true }).fill(topic);
  await press(page, "Review the plan");
  await save(page, "Apply");

  const medians = page.locator('[data-results][data-windows="3"] [data-field="median"]');
  for (const median of ["10", "4", "7"]) await medians.getByText(median, { exact: true }).waitFor();
  await api.call("DELETE", `/api/v1/pipelines/${topic}`);
});

journey("pipelines_the_editor_suggests_and_indents", async ({ open, browser }) => {
  const topic = await api.topic();
  await api.write(topic, '{"value":{"shop":"York","net total":2}}');
  const other = await api.topic();
  const schema = browser.context.waitForEvent("response", (response) => response.url().endsWith("/pipeline-schema"));
  const page = await open(`pipelines/-/new?topic=${topic}`);
  const editor = pipelineEditor(page);
  // Suggestions need the list of topics and the schema.
  await page.getByRole("option", { name: other }).waitFor({ state: "attached" });
  await (await schema).finished();

  const complete = async (typed, name) => {
    await page.keyboard.type(typed);
    await checkLayout(page, `suggestion-${name}`, suggestion(page, name));
    await suggestion(page, name).click();
  };
  await editor.press("ControlOrMeta+a");
  await page.keyboard.type("# gt ? /\nto: doubled-totals\n");
  await complete("fr", "from");
  await complete(topic.slice(0, -1), topic);
  await complete("\nsteps:\n- scr", "script");
  await complete("|\nexport default (record) => {\nreturn 2 * record.value.n", "net total");

  const code = ["  - script: |", "      export default (record) => {", '        return 2 * record.value["net total"]', "      }"];
  assert.deepEqual((await editorText(editor)).split("\n"), ["# gt ? /", "to: doubled-totals", `from: ${topic}`, "steps:", ...code]);
  await editor.locator(".tok-keyword", { hasText: "return" }).waitFor();
  await page.locator('[data-sample="0"] [data-value="4"]').waitFor(FIRST_SCRIPT);

  await page.keyboard.type(" + ;");
  await check(page, "script-error", editor.locator(".cm-lintRange-error", { hasText: ";" }));
  await page.locator('[data-sample="input"]').waitFor();
});

test("pipelines_logs_explain_repeated_and_dropped_lines", async (browser) => {
  const topic = await api.topic();
  await api.write(topic, '{"value":1}');
  const path = `/api/v1/pipelines/${topic}`;
  const code = 'export default () => { for (;;) console.log("x".repeat(4000)); };';
  const text = `from: ${topic}\nsteps:\n  - script: |\n      ${code}\nto: ${topic}-out\n`;
  await api.call("PUT", path, text, { "content-type": "application/yaml" });

  const page = await browser.page(`pipelines/${topic}`);
  await page.getByRole("link", { name: "Logs" }).click(FIRST_SCRIPT);
  await page.getByText("so their lines can repeat").first().waitFor(FIRST_SCRIPT);
  await page.getByText(/Dropped [\d,]+ entries/).waitFor();
  await api.call("DELETE", path);
});

test("pipelines_changed_code_is_applied_with_a_replay", async (browser) => {
  const topic = await api.topic();
  await api.write(topic, '{"value":{"sensor":"roof","degrees":9}}');
  const path = `/api/v1/pipelines/${topic}`;
  const put = (text) => api.call("PUT", path, text, { "content-type": "application/yaml" });

  const first = medianPipeline(topic).replace("{ type: calendar, unit: day }", "{ type: global }\n      emit: update");
  await put(first);
  const page = await browser.page(`pipelines/${topic}`);
  await page.locator('[data-field="median"]').waitFor(FIRST_SCRIPT);
  assert.match(await page.getByRole("link", { name: "Logs" }).getAttribute("href"), /\.aggregate\/logs$/);

  // This version fails on the accumulators of the first.
  const second = first.replace("...all, degrees", "...all, [degrees]").replace("/ 2)]", "/ 2)].at(0)");
  await put(second);
  await follow(page, "State");
  await follow(page, "replay the pipeline");
  await follow(page, "Edit");

  const editor = pipelineEditor(page);
  await setText(editor, second.replace("{ median }", "{ median, many, more: many }"));
  await editor.getByText("all.sort();").click();
  await page.keyboard.press("End");
  await paste(editor, '\nconst many = Array.from({\n\tlength: 12,\n}, () => "roof"); // This line is so long that the editor has to wrap it at some point.');
  await checkLayout(page, "script-pasted", page.locator('[data-preview="current"]'));
  await press(page, "Review the plan");
  await press(page, "Apply and replay");
  await page.getByLabel(`Type ${topic} to confirm`).fill(topic);

  const requests = [];
  page.on("request", (request) => request.method() !== "GET" && request.url().includes(path) && requests.push(new URL(request.url()).pathname));
  await save(page, "Apply and replay");
  assert.deepEqual(requests.map((request) => request.split("/").at(-1)), ["pause", topic, "replay"]);

  await checkLayout(page, "script-replayed", page.locator('[data-field="more"]'));
  assert.ok(await page.locator(".field-table").first().evaluate((table) => table.scrollWidth <= table.clientWidth));
  await api.call("DELETE", path);
});

test("pipelines_a_replay_says_which_windows_have_earlier_results", async (browser) => {
  const topic = await api.topic();
  await api.write(topic, '{"value":{"sensor":"roof","degrees":9}}');
  const path = `/api/v1/pipelines/${topic}`;
  const text = `from: ${topic}
steps:
  - key: value.sensor
  - aggregate: { window: { type: tumbling, size: 1d }, emit: final, fields: { readings: count() } }
to: ${topic}-counts
`;
  await api.call("PUT", path, text, { "content-type": "application/yaml" });
  await api.call("POST", `${path}/close-windows`, "{}");
  await api.call("POST", `${path}/replay`, "{}");

  const page = await browser.page(`pipelines/${topic}`);
  const note = page.getByRole("status").filter({ hasText: "still show the results of the earlier run" });
  await checkLayout(page, "replay-open-windows", note);
  await api.call("POST", `${path}/close-windows`, "{}");
  await note.waitFor({ state: "detached" });
  await api.call("DELETE", path);
});

test("pipelines_a_recipe_reads_the_only_topic", async (browser) => {
  const topic = await api.topic();
  const json = JSON.parse(await api.call("GET", `/api/v1/topics?prefix=${topic}`));
  json.topics = json.topics.filter(({ name }) => name === topic);
  await browser.context.route(/\/api\/v1\/topics(\?|$)/, (route) => route.fulfill({ json }));

  const page = await browser.page("pipelines/-/new");
  await pipelineEditor(page).getByText(`from: ${topic}`).waitFor();
});

test("pipelines_a_slow_script_preview_says_why", async (browser) => {
  await browser.context.route("**/pipeline-preview", (route) => route.request().postData().includes("export default") || route.continue());
  const page = await browser.page("pipelines/-/new?recipe=script");
  await checkLayout(page, "script-compiling", page.getByText("compiles the JavaScript interpreter"));

  await pipelineEditor(page).waitFor();
  await page.getByLabel("Name", { exact: true }).press("Tab");
  await page.keyboard.press("Tab");
  await page.locator("button:focus", { hasText: "Review the plan" }).waitFor();
});
