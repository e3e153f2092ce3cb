// Processors and modules: deploying, watching results and repairing rejected records.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { Api, component } from "../api.js";
import { BINARY } from "../consumer.js";
import { api, flight, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { withCluster } from "../nodes.js";
import { fill } from "../processors.js";

const HOUR_MS = 3_600_000;
const LONG = "x".repeat(180);

const unique = (prefix) => `${prefix}-${crypto.randomUUID().slice(0, 8)}`;
const get = async (path) => JSON.parse(await api.call("GET", `/api/v1/${path}`));
const remove = (name) => api.call("DELETE", `/api/v1/processors/${name}`);
const stateOf = (page, state) => page.locator(`.head [data-state="${state}"]`);

async function dropModule(page, name) {
  const dataTransfer = await page.evaluateHandle(
    (base64) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([Uint8Array.from(atob(base64), (char) => char.charCodeAt(0))], "module.wasm"));
      return transfer;
    },
    readFileSync(component(name), "base64"),
  );
  // The page accepts files once it has loaded.
  await page
    .getByText(/Used by|No modules yet/)
    .first()
    .waitFor({ state: "attached" });
  await page.dispatchEvent('[data-drop="module"]', "drop", { dataTransfer });
  await page.getByText(`Uploaded ${name}`).waitFor();
}

async function save(page, button) {
  await press(page.getByRole("dialog"), button);
  await page.locator("dialog").waitFor({ state: "detached" });
}

journey("a_processor_is_deployed_watched_and_deleted", async ({ open }) => {
  const [topic, name] = [await api.topic(1, unique(LONG)), unique(LONG)];
  await api.write(
    topic,
    flight("JFK", HOUR_MS, 10),
    JSON.stringify({ key: LONG, timestamp: HOUR_MS, value: { delay: 5, gate: "B" } }),
  );
  const page = await open("processors");
  await dropModule(page, "delay-statistics");
  await follow(page.locator("[data-module]", { hasText: "delay-statistics" }), "Deploy");
  const form = page.getByRole("dialog");
  await form.getByLabel("Processor name").fill(name);
  await form.getByLabel("Input topic").fill(topic);
  await form.getByLabel("Output topic").fill(`${name}-out`);
  await form.getByLabel("Window").selectOption("hopping");
  await form.getByLabel("Size").fill("1 hour");
  await form.getByLabel("Advance").fill("15");
  await form.getByText("Fields of the input: delay, gate").waitFor();
  assert.deepEqual(await form.getByLabel("key_field").evaluate(({ list }) => Array.from(list.options, ({ value }) => value)), [
    "delay",
    "gate",
  ]);
  await press(form, "Deploy processor");
  await check(page, "deploy", form.getByText("Enter a duration with a unit"));
  await form.locator("input:focus").fill("15m");
  await save(page, "Deploy processor");
  assert.deepEqual((await get(`processors/${name}`)).window, {
    type: "hopping",
    size_ms: HOUR_MS,
    advance_ms: HOUR_MS / 4,
    grace_ms: 0,
  });
  await page.locator('[data-guarantee="exactly_once"]').waitFor();
  await page.locator('[data-task="0"][data-position="2"]').waitFor();
  await check(page, "processor", page.locator('[data-window-key="JFK"] .open'));

  await follow(page, "Results");
  await page.locator('[data-results="caught-up"][data-records="8"][data-windows="8"]').waitFor();
  assert.equal(await page.title(), `Results · ${name} · Processors · Millstream`);
  await api.write(topic, flight("JFK", HOUR_MS, 60));
  const window = `[data-window-start="${HOUR_MS}"][data-window-end="${2 * HOUR_MS}"]`;
  await press(page.locator(`tr[data-result][data-key="JFK"]${window}[data-kind="update"][data-value*='"count":2']`), "JFK");
  await page.getByLabel("Field").selectOption("count");
  await check(page, "results", page.getByRole("img", { name: "count by window" }).locator("canvas"));

  await press(page, "Pause");
  await stateOf(page, "paused").waitFor();
  await press(page, "Resume");
  await stateOf(page, "running").waitFor();
  await follow(page, "Settings");
  await check(page, "processor-settings", page.getByText("1 h hopping windows every 15 min"));
  await press(page, "Delete processor");
  await page.getByLabel(/to confirm/).fill(name);
  await save(page, "Delete processor");
  await page.waitForURL("**/ui/processors");
  await assert.rejects(get(`processors/${name}`), /404/);
});

journey("late_records_are_a_fault_until_they_are_allowed", async ({ open }) => {
  const topic = await api.topic();
  await api.write(topic, flight("JFK", 9 * HOUR_MS), ...Array.from({ length: 10 }, () => flight("JFK", 0)));
  const { name } = await api.deploy(topic);
  const page = await open(`processors?filter=${name}`);
  await check(page, "processors-fault", page.getByText("The processor gets records too late."));
  await follow(page, name);
  await checkLayout(page, "processor-fault", page.getByRole("alert").getByText("10 of the last 11 records"));
  await press(page, "Edit");
  await page.getByLabel("Allow", { exact: true }).fill("late");
  await save(page, "Save changes");
  await page.locator('[data-fault="late_records"]').waitFor({ state: "detached" });
  assert.deepEqual((await get(`processors/${name}`)).allow, ["late"]);
  assert.equal((await get(`processors/${name}`)).guarantee, "at_least_once");
  await remove(name);
});

journey("one_late_record_is_a_warning", async ({ open }) => {
  const topic = await api.topic();
  await api.write(topic, flight("JFK", 9 * HOUR_MS), flight("JFK", 0));
  const { name } = await api.deploy(topic);
  const page = await open(`processors?filter=${name}`);
  await page.getByText("The processor gets records too late.").waitFor();
  await follow(page, name);
  await checkLayout(page, "processor-warning", page.getByRole("status").getByText("1 of all 2 records"));
  await remove(name);
});

journey("a_processor_is_fixed_and_its_dead_letters_are_redriven", async ({ open }) => {
  const topic = await api.topic();
  await api.write(topic, flight("JFK", 0, 10), flight(LONG, 0, 20), flight("JFK", 0, 30));
  await api.call("POST", `/api/v1/groups/${topic}-reader/reset`, JSON.stringify({ topic, to: "latest" }));
  const { name } = await api.deploy(topic, { config: { value_field: "dealy" } });
  const reason = 'the value has no field "dealy"';
  const page = await open(`processors?filter=${name}`);
  await page.locator("[data-module]").getByRole("link", { name }).waitFor();
  await check(page, "processors", page.locator('[data-processor]:has([data-state="rejecting"]) + tr').getByText(reason));

  await follow(page, name);
  await page.getByRole("alert").getByText(reason).waitFor();
  await checkLayout(page, "processor-rejecting", page.locator('[data-outcome="rejected"][data-count="3"]').getByText(reason));
  await follow(page, "Dead letters");
  await check(page, "dead-letters", page.locator('[data-dead-letter="0:2"]'));
  await follow(page, "partition 0, offset 1");
  await page.locator('[data-payload="value"]', { hasText: "20" }).waitFor();
  assert.ok(page.url().includes(`/topics/${topic}/messages`));
  await page.goBack();

  await press(page, "Edit");
  await page.getByText("Field “dealy” was not found").waitFor();
  await page.getByLabel("value_field").fill("delay");
  await save(page, "Save changes");
  await stateOf(page, "running").waitFor();
  await press(page, "Redrive");
  await check(page, "redrive", page.getByText(`a second time: ${topic}-reader`));
  await page.getByText("so they can be late").waitFor();
  await press(page, "Redrive 3 dead letters");
  await page.getByText("Sent 3 records.").waitFor();
  await save(page, "Done");
  await page.locator('[data-pending="0"]').waitFor();
  await follow(page, "Results");
  await page.locator(`[data-key="JFK"][data-value*='"count":2'][data-value*='"average":20']`).waitFor();
  await remove(name);
  await api.call("DELETE", `/api/v1/groups/${topic}-reader`);
});

journey("a_processor_shows_late_future_and_keyless_records", async ({ open }) => {
  const topic = await api.topic();
  await api.write(
    topic,
    flight("JFK", HOUR_MS),
    flight("JFK", 0, 77),
    flight("JFK", Date.UTC(9000, 0)),
    '{"value":{"delay":88}}',
  );
  const { name } = await api.deploy(topic);
  const page = await open(`processors/${name}`);
  const outcome = (kind) => page.locator(`[data-outcome="${kind}"][data-count="1"]`);
  await outcome("late").getByText('{"delay":77}').waitFor();
  await outcome("null_key").getByText('{"delay":88}').waitFor();
  await outcome("rejected").getByRole("link", { name: "partition 0, offset 2" }).waitFor();
  await check(page, "processor-late", page.locator('[data-future-rows]:text-is("1")'));
  await press(page, "Redrive");
  await page.getByText("will probably be rejected again").waitFor();
  await remove(name);
});

journey("empty_group_and_processor_lists_offer_next_steps", ({ open, browser }) =>
  withCluster(1, async ({ base }) => {
    browser.base = base;
    const node = new Api(base);
    await node.write(await node.topic(1, "flights"), flight("JFK", 0));
    const env = { ...process.env, BINARY };
    const run = (line) => execFileSync("sh", ["-c", line.replace("millstream", '"$BINARY"')], { env, stdio: "pipe" });
    const page = await open("groups");
    const command = page.locator(".starts pre");
    await checkLayout(page, "empty-groups", command.getByText(/127\.0\.0\.1.*flights/));
    run((await command.textContent()).replace("consume", "consume --exit"));
    await page.reload();
    await page.locator('[data-group="my-group"][data-lag="0"]').waitFor();
    await page.goto(`${base}/ui/processors`);
    await checkLayout(page, "empty-processors", page.getByText("No modules yet"));
    await follow(page, "Create a pipeline");
    await page.waitForURL("**/ui/pipelines/-/new");
    await follow(page, "Overview");
    await checkLayout(page, "no-pipelines", page.getByRole("region", { name: "No pipelines yet" }).getByRole("link"));
    await page.goto(`${base}/ui/topics/${await node.topic(1, "unread")}/usage`);
    await follow(page, "Create a pipeline");
    await page.waitForURL("**/ui/pipelines/-/new?topic=unread");
    await page.close();
  }),
);

test("an_unused_module_is_uploaded_and_deleted", async (browser) => {
  const page = await browser.page("processors");
  const picker = page.getByLabel("Upload a module");
  await picker.setInputFiles({ name: "notes.wasm", mimeType: "application/wasm", buffer: Buffer.from("not WebAssembly") });
  await page.getByRole("alert").getByText("Could not upload the module").waitFor();
  // A custom section gives the module a digest that no other case uses.
  const section = Buffer.from(`\x00\x0e\x0d${unique("test")}`);
  const before = (await get("modules")).modules.map(({ sha256 }) => sha256);
  await picker.setInputFiles({
    name: "own.wasm",
    mimeType: "application/wasm",
    buffer: Buffer.concat([readFileSync(component("key-partitioner")), section]),
  });
  await page.getByText("Uploaded key-partitioner").waitFor();
  const { sha256 } = (await get("modules")).modules.find((module) => !before.includes(module.sha256));
  await follow(page.locator(`[data-module="${sha256}"]`), "key-partitioner");
  await save(page, "Delete module");
  await assert.rejects(get(`modules/${sha256}`), /404/);
});

test("an_uploaded_script_and_other_modules_are_offered_as_steps", async (browser) => {
  const code = 'import { transform } from "millstream"; export default transform({ name: "drop-all", transform() {} });';
  await api.call("POST", "/api/v1/modules", code, { "content-type": "text/javascript" });
  await api.upload("delay-statistics");
  await api.upload("json-pairs");
  const input = await api.topic();

  const page = await browser.page("processors");
  await page.getByLabel("Upload a module").setInputFiles({ name: "drop.js", mimeType: "text/javascript", buffer: Buffer.from(code) });
  await page.getByText("Uploaded drop-all").waitFor();
  const joinerActions = page.locator("[data-module]", { hasText: "json-pairs" }).locator(".module-actions");
  assert.equal(await joinerActions.textContent(), "Deploy", "a pipeline's join takes no module");

  for (const name of ["drop-all", "delay-statistics"]) {
    await page.goto(`${api.base}/ui/processors`);
    await follow(page.locator("[data-module]", { hasText: name }), "Use in a pipeline");
    await page.waitForURL(/pipelines/);
    await page.goto(page.url().replace("orders", input));
    await page.locator('[data-preview="current"]').waitFor();
    assert.deepEqual(await page.locator("[data-error]").allTextContents(), [], name);
  }
});

journey("the_processor_form_starts_short_and_keeps_the_limits", async ({ open }) => {
  const name = unique("limited");
  const { sha256 } = await api.upload("split-words");
  const page = await open(`processors?deploy=${sha256}`);
  const form = page.getByRole("dialog");

  await fill(page, { "Processor name": name, "Input topic": await api.topic(), "Output topic": `${name}-out` });
  await check(page, "deploy-short", form);
  assert.equal(await form.locator('[name]:not([name^="config."]):visible').count(), 5);

  await fill(page, { "Call time": "250ms", Memory: "1 KiB", "Topic plugins": "true" });
  await form.getByText("More settings").click();
  await press(form, "Deploy processor");
  await check(page, "deploy-more", form.locator('[name="memory_bytes"][aria-invalid]:focus'));
  await fill(page, { Memory: "96 MiB" });
  await save(page, "Deploy processor");
  const deployed = await get(`processors/${name}`);
  assert.deepEqual([deployed.call_time_ms, deployed.memory_bytes, deployed.topic_plugins], [250, 96 << 20, true]);

  await press(page, "Edit");
  await form.getByLabel("Call time").fill("");
  await save(page, "Save changes");
  const edited = await get(`processors/${name}`);
  assert.deepEqual([edited.call_time_ms, edited.memory_bytes, edited.topic_plugins], [100, 96 << 20, true]);
  await remove(name);
});

test("the_processor_form_refuses_a_taken_name_and_shows_server_errors", async (browser) => {
  const { name, module } = await api.deploy(await api.topic());
  const page = await browser.page(`processors?deploy=${module}`);
  const form = page.getByRole("dialog");
  const values = { "Processor name": name, "Input topic": "no-such-topic", "Output topic": "unused", Size: "1m" };
  for (const [label, value] of Object.entries(values)) await form.getByLabel(label).fill(value);
  await press(form, "Deploy processor");
  await form.getByText("A processor with this name exists").waitFor();
  await form.getByLabel("Processor name").fill(`${name}-2`);
  await press(form, "Deploy processor");
  await form.getByRole("alert").getByText("no-such-topic").waitFor();
  await remove(name);
});

test("the_processor_form_sets_and_removes_the_future_limit", async (browser) => {
  const { name, max_future_ms: serverDefault } = await api.deploy(await api.topic());
  const page = await browser.page(`processors/${name}/settings`);
  for (const [typed, expected] of [
    ["1.5h", 1.5 * HOUR_MS],
    ["none", null],
    ["", serverDefault],
  ]) {
    await press(page, "Edit");
    await page.getByLabel("Future event time limit").fill(typed);
    await save(page, "Save changes");
    assert.equal((await get(`processors/${name}`)).max_future_ms, expected);
  }
  await remove(name);
});

test("the_processor_form_changes_the_update_interval_and_keeps_the_state_settings", async (browser) => {
  const { name } = await api.deploy(await api.topic(), { emit: "interval", emit_interval_ms: 1000, cache_bytes: 1 << 20 });
  const page = await browser.page(`processors/${name}/settings`);
  await press(page, "Edit");
  await page.getByLabel("Update interval").fill("1m 30s");
  await save(page, "Save changes");
  await page.getByText("at most one update per window every 90 s").waitFor();
  const saved = await get(`processors/${name}`);
  assert.deepEqual([saved.emit_interval_ms, saved.cache_bytes], [90_000, 1 << 20]);
  await remove(name);
});

test("a_restoring_task_shows_its_progress", async (browser) => {
  const { name } = await api.deploy(await api.topic());
  // A real restore is over too soon.
  const status = await get(`processors/${name}/status`);
  for (const task of status.tasks) Object.assign(task, { state: "restoring", restore_progress: 0.426 });
  await browser.context.route(`**/api/v1/processors/${name}/status`, (route) => route.fulfill({ json: status }));
  const page = await browser.page(`processors/${name}`);
  await page.locator('[data-task="0"]').getByText("42% of the changelog").waitFor();
  await remove(name);
});

test("new_results_close_earlier_windows_before_the_status_says_so", async (browser) => {
  const topic = await api.topic();
  const { name } = await api.deploy(topic);
  const status = await get(`processors/${name}/status`);
  status.tasks = status.tasks.map((task) => ({ ...task, stream_time: 0 }));
  await browser.context.route(`**/api/v1/processors/${name}/status`, (route) => route.fulfill({ json: status }));
  await api.write(topic, flight("JFK", 0));
  const page = await browser.page(`processors/${name}`);
  await page.locator('.windows[data-records="1"]').waitFor();
  await api.write(topic, ...[1, 2, 3].map((minutes) => flight("JFK", minutes * 60_000)));
  await page.locator('.windows[data-records="4"]').waitFor();
  const bars = async (kind) => (await page.locator(`.bars .${kind}`).getAttribute("d")).split("M").length - 1;
  assert.deepEqual([await bars("done"), await bars("open")], [3, 1]);
  await remove(name);
});

test("a_processor_without_results_offers_a_command_that_works", async (browser) => {
  const { name } = await api.deploy(await api.topic(), { config: { value_field: "it's $HOME" } });
  const page = await browser.page(`processors/${name}`);
  execFileSync("sh", ["-c", await page.locator(".starts pre").textContent()], { stdio: "pipe" });
  await page.locator('[data-window-key="example"]').waitFor();
  await remove(name);
});

test("a_processor_with_input_offers_no_example_record", async (browser) => {
  const topic = await api.topic();
  await api.write(topic, flight("JFK", 0));
  const { name } = await api.deploy(topic, { emit: "final" });
  const page = await browser.page(`processors/${name}`);
  await page.getByText("No results yet. A result appears when a later record closes its window.").waitFor();
  assert.equal(await page.locator(".starts pre").count(), 0);
  await remove(name);
});

test("processor_results_are_exact_paged_and_can_be_frozen", async (browser) => {
  const topic = await api.topic();
  const { sha256: module } = await api.upload("window-aggregates");
  const { name } = await api.deploy(topic, { module, config: { aggregate: "max", value_field: "delay" } });
  await api.write(topic, flight("A", 0, 2n ** 63n - 1n), ...Array.from({ length: 127 }, (_, n) => flight(`B${n}`, 0)));
  const page = await browser.page(`processors/${name}`);
  await page.locator('[data-window-key="A"]').getByText("9,223,372,036,854,775,807", { exact: true }).waitFor();
  await follow(page, "All windows");
  await page.locator('[data-windows="128"]').waitFor();
  await page.getByLabel("Freeze").check();
  await api.write(topic, flight("C", 0));
  await page.getByText("1 new").waitFor();
  const keys = () => page.locator("tr[data-result]").evaluateAll((rows) => rows.map(({ dataset }) => dataset.key));
  const first = await keys();
  await press(page, "Next page");
  await page.locator('[data-page="2"]').waitFor();
  assert.equal(new Set([...first, ...(await keys())]).size, 128, "every window is on one page");
  assert.ok(await page.getByRole("button", { name: "Next page" }).isDisabled());
  await press(page, "First page");
  await page.getByLabel("Freeze").uncheck();
  await page.locator('[data-key="C"]:first-child').waitFor();
  await remove(name);
});

journey("a_module_trap_appears_in_the_logs", async ({ open }) => {
  const topic = await api.topic();
  const { name } = await api.deploy(topic, { module: (await api.upload("evil")).sha256 });
  const page = await open(`processors/${name}/logs`);
  await page.locator('[data-stream="open"]').waitFor();
  await api.call(
    "POST",
    `/api/v1/topics/${topic}/records?value_format=text`,
    '{"records":[{"key":"k","value":"trap so that it is logged"}]}',
  );
  await page.getByLabel("Level").selectOption("error");
  await page.waitForURL("**/logs?level=error");
  await check(page, "logs", page.locator('tr[data-level="error"]').getByText("so that it is logged"));
  await page.getByRole("alert").getByText("so that it is logged").waitFor();
  assert.doesNotMatch(await page.getByRole("alert").textContent(), /\n {4}at /);
  await remove(name);
});

/** Runs in the browser. Whether the chart has opaque pixels in the current text color (axes) and link color (line). */
function chartMatchesTheme() {
  const canvas = document.querySelector("canvas");
  if (canvas === null) return false;
  const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
  return ["body", ".skip"].every((selector) => {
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
  await remove(name);
});
