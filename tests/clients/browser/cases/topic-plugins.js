// The Plugins tab of a topic: choosing or writing plugins, testing them, binding and unbinding.
import assert from "node:assert/strict";
import { setText } from "../editor.js";
import { api, flight, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { save } from "../processors.js";

const bindingOf = async (topic) => JSON.parse(await api.call("GET", `/api/v1/topics/${topic}/plugins`));
const choose = (page, role, value) => page.getByLabel(role, { exact: true }).selectOption(value);
const trialOf = (page) => page.locator('[data-trial="current"]');

async function bind(page) {
  await press(page, "Bind plugins");
  await save(page, "Bind");
}

/** Axe takes a control that has scrolled half below the heading for too small a target. */
async function checkFromTop(page, name, ready) {
  await ready.first().waitFor();
  await page.evaluate(() => scrollTo(0, 0));
  await check(page, name, ready);
}

/** A node compiles the interpreter for its first script, which can take longer than a wait in the browser. */
function loadInterpreter() {
  const code = 'import { validator } from "millstream"; export default validator({ name: "accept-all", validate() {} });';
  return api.call("POST", "/api/v1/modules", code, { "content-type": "text/javascript" });
}

test("binding_a_serde_warns_of_stored_bytes_that_it_cannot_decode", async (browser) => {
  const topic = await api.topic();
  const { sha256 } = await api.upload("json-binary-serde");
  await api.write(topic, flight("JFK", 0));
  const page = await browser.page(`topics/${topic}/plugins`);

  await choose(page, "Value serde", sha256);
  await trialOf(page).getByText("1 record tested, 1 failed").waitFor();
  await page.getByLabel("A typed record").check();
  await page.getByLabel("Value", { exact: true }).fill('{"a":1}');
  await trialOf(page).getByText("4 B: 81 a1 61 01").waitFor();

  await press(page, "Bind plugins");
  await page.getByText("1 of the latest 1 record would not decode").waitFor();
  assert.deepEqual(await bindingOf(topic), { config: {} });
  await save(page, "Bind");
  assert.equal((await bindingOf(topic)).value_serde, sha256);

  await press(page, "Unbind all");
  await page.getByText("will no longer be decoded").waitFor();
  await save(page, "Unbind");
  assert.deepEqual(await bindingOf(topic), { config: {} });
});

journey("plugins_are_bound_to_a_topic_and_their_module_names_it", async ({ open }) => {
  const topic = await api.topic(8);
  const serde = await api.upload("json-binary-serde");
  const partitioner = await api.upload("key-partitioner");
  const page = await open(`topics/${topic}/messages`);
  const dialog = page.getByRole("dialog");

  await follow(page, "Plugins");
  await checkLayout(page, "no-plugins", page.getByText("No plugin is bound."));
  await choose(page, "Value serde", serde.sha256);
  await choose(page, "Partitioner", partitioner.sha256);
  await page.getByLabel("separator").fill(":");
  await bind(page);
  await checkFromTop(page, "bound-plugins", page.locator('[data-role="value_serde"]'));

  const written = JSON.parse(await api.write(topic, ...[1, 2, 3, 4].map((n) => `{"key":"customer:${n}","value":1}`)));
  assert.equal(new Set(written.offsets.map(({ partition }) => partition)).size, 1, "only the part before the separator is hashed");

  await follow(page.locator('[data-plugin="partitioner"]'), "Show the module");
  await check(page, "module", dialog.getByRole("link", { name: topic }));
  assert.ok(await dialog.getByRole("button", { name: "Delete module" }).isDisabled());
  await follow(dialog, `topic ${topic}`);
  await choose(page, "Partitioner", "none");
  await bind(page);
  assert.deepEqual(await bindingOf(topic), { value_serde: serde.sha256, config: {} });
});

test("plugins_that_lack_a_parameter_are_not_bound", async (browser) => {
  const topic = await api.topic();
  const { sha256 } = await api.upload("required-fields");
  const page = await browser.page(`topics/${topic}/plugins`);

  await choose(page, "Validator", sha256);
  await press(page, "Bind plugins");
  await page.getByText("The validator does not start").waitFor();
  assert.ok(await page.getByRole("button", { name: "Bind", exact: true }).isDisabled());
  await save(page, "Cancel");

  await page.getByLabel("fields (required)").fill("gate");
  await bind(page);
  await page.locator('[data-role="validator"]').waitFor();
  await assert.rejects(api.write(topic, flight("JFK", 0)), /invalid_record/);
});

test("plugins_written_in_the_editor_need_the_right_to_upload", async (browser) => {
  const topic = await api.topic();
  const user = JSON.parse(await api.call("GET", "/api/v1/whoami"));
  await browser.context.route(/whoami/, (route) => {
    const operations = route.request().url().includes(topic) ? ["Read", "Write", "DescribeConfigs", "AlterConfigs"] : [];
    return route.fulfill({ json: { ...user, has_authorizer: true, super_user: false, operations } });
  });
  await loadInterpreter();
  const page = await browser.page(`topics/${topic}/plugins`);

  await choose(page, "Validator", "script");
  await page.getByTitle("This needs the right Write on topic __millstream_plugins.").getByText("Bind plugins").waitFor();
});

journey("plugins_from_all_templates_work_together", async ({ open }) => {
  await loadInterpreter();
  const topic = await api.topic(8);
  await api.write(topic, flight("acme:1", 0), flight("acme:2", 1), '{"value":{"delay":3}}');
  const page = await open(`topics/${topic}/plugins`);

  for (const role of ["Value serde", "Key serde", "Partitioner", "Validator"]) await choose(page, role, "script");
  await trialOf(page).getByText("a record needs a key").waitFor();
  await checkFromTop(page, "plugin-templates", trialOf(page).getByText("3 records tested, 1 failed"));
  await page.getByLabel("A typed record").check();
  await checkLayout(page, "plugin-typed", trialOf(page).getByText("1 record tested, none failed"));
  const chosen = await page.locator("[data-chosen-partition]").getAttribute("data-chosen-partition");

  await press(page, "Bind plugins");
  await check(page, "bind-plugins", page.getByText("1 of the latest 3 records would be rejected"));
  await save(page, "Bind");

  const { offsets } = JSON.parse(await api.write(topic, flight("acme:7", 2)));
  assert.equal(offsets[0].partition, Number(chosen));
});

const LOSSY_SERDE = `import { serde } from "millstream";
export default serde({ name: "one-byte", encode: ({ a }) => Uint8Array.of(a), decode: ([a]) => ({ a }) });`;

test("plugins_that_change_data_without_failing_are_reported", async (browser) => {
  await loadInterpreter();
  const topic = await api.topic();
  await api.write(topic, '{"value":{"a":1}}');
  const page = await browser.page(`topics/${topic}/plugins`, { width: 1280, height: 600 });

  await choose(page, "Value serde", "script");
  await setText(page.getByRole("textbox", { name: "Code of the value serde" }), LOSSY_SERDE);
  await trialOf(page).getByText("value.a changes from 1 to 123").waitFor();
  await page.getByLabel("A typed record").check();
  await page.getByLabel("Value", { exact: true }).fill('{"a":1,"b":2}');

  await page.getByLabel("New parameter").scrollIntoViewIfNeeded();
  await checkLayout(page, "plugin-lossy", trialOf(page).getByText("value.b is lost"));
  assert.ok((await page.getByRole("button", { name: "Bind plugins" }).boundingBox()).y >= 0);

  await press(page, "Bind plugins");
  await page.getByRole("dialog").getByText("reads plain JSON as something else in 1 of").waitFor();
  await save(page, "Bind");
  await page.locator('[data-role="value_serde"]').getByText("one-byte").waitFor();
});

const FIXED_PARTITIONER = `import { config, partitioner } from "millstream";
export default partitioner({
  name: "fixed",
  parameters: { target: { doc: "The partition of all records.", default: "0" } },
  partition(row, partitionCount) {
    console.log("choosing among", partitionCount);
    return Number(config.target);
  },
});`;

journey("plugins_are_written_debugged_and_reopened", async ({ open }) => {
  await loadInterpreter();
  const topic = await api.topic(8);
  await api.write(topic, flight("JFK", 0));
  const page = await open(`topics/${topic}/plugins`);
  const editor = page.getByRole("textbox", { name: "Code of the partitioner" });

  await choose(page, "Partitioner", "script");
  await setText(editor, FIXED_PARTITIONER.replace("return", "return return"));
  await checkLayout(page, "plugin-error", page.getByRole("alert").getByText("Line 7:", { exact: true }));
  await follow(page, "Usage");
  await save(page, "Cancel");

  await setText(editor, FIXED_PARTITIONER);
  await page.getByLabel("New parameter").fill("target");
  await press(page, "Add");
  await page.getByLabel("target").fill("5");
  await page.locator('[data-chosen-partition="5"]').waitFor();
  await checkFromTop(page, "plugin-printed", trialOf(page).getByText("choosing among 8"));
  await bind(page);

  await page.reload();
  await checkLayout(page, "plugin-reopened", editor.getByText("choosing among"));
  await setText(editor, FIXED_PARTITIONER.replace("return", "return 1 +"));
  await bind(page);
  await page.getByText("These plugins are bound.").waitFor();

  const { offsets } = JSON.parse(await api.write(topic, flight("JFK", 1)));
  assert.equal(offsets[0].partition, 6);
});
