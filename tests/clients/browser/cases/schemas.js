// The schema registry: subjects, versions, and the messages and processors that use them.
import assert from "node:assert/strict";
import { setText } from "../editor.js";
import { api, base, INT64_MAX, row, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { choose, expectRows, payload, storedRecords, writeBytes } from "../messages.js";
import { fill, processor, remove, save, unique } from "../processors.js";

const ID = { name: "id", type: "long" };
const record = (name, ...fields) => JSON.stringify({ type: "record", name, fields });
const field = (scope, name) => scope.getByLabel(name, { exact: true });

async function register(subject, schema, more = {}) {
  return JSON.parse(await api.call("POST", `/subjects/${encodeURIComponent(subject)}/versions`, JSON.stringify({ schema, ...more })));
}

/** The value of the message at this offset, as JSON text. */
async function decoded(topic, offset) {
  const text = await api.call("GET", `/api/v1/topics/${topic}/partitions/0/records/${offset}?value_format=schema`);
  return text.match(/"value":(.*?),"(value_|headers)/)[1];
}

journey("a_schema_gets_a_second_version", async ({ open }) => {
  const subject = `${await api.topic()}-value`;
  const page = await open("schemas/-/new");
  await field(page, "Subject").fill(subject);
  await page.getByLabel("Choose a file").setInputFiles({ name: "trip.avsc", mimeType: "text/plain", buffer: Buffer.from(record("Trip", ID)) });
  await press(page, "Register");
  await follow(page, "New version");
  await page.getByText("Version 1 already has this schema").waitFor();

  await setText(field(page, "Schema"), record("Trip", ID, { name: "seats", type: "int" }));
  await check(page, "schema-refused", page.locator('[data-path="seats"]').getByText(/^Fix: .*default/));
  assert.equal(await page.locator(".cm-lintRange-error").textContent(), "seats");
  assert.ok(await page.getByRole("button", { name: "Register" }).isDisabled());
  await setText(field(page, "Schema"), record("Trip", ID, { name: "seats", type: "int", default: 1 }));
  await press(page, "Register");
  await page.getByLabel("Compare with").selectOption("1");
  await check(page, "schema-diff", page.locator("ins", { hasText: '"seats"' }));
  assert.equal(await page.locator("del").count(), 0);

  await follow(page.getByRole("navigation"), "Schemas");
  await page.getByLabel("Filter by name").fill(subject);
  await page.getByText("1 matching subject.").waitFor();
  await checkLayout(page, "schema-list", page.locator(`[data-subject="${subject}"]`));
});

test("a_referenced_subject_is_deleted_after_its_referrer", async (browser) => {
  const [address, order] = [unique("shop/address"), unique("order")];
  await register(address, record("Address", ID));
  await register(order, record("Order", { name: "to", type: "Address" }), { references: [{ name: "Address", subject: address, version: 1 }] });
  await register(order, record("Order"));
  const page = await browser.page(`schemas/${order}?version=1`);
  const dialog = page.getByRole("dialog");
  await follow(page, `${address}, version 1`);
  await page.getByRole("heading", { name: address }).waitFor();
  await press(page, "Delete subject");
  await press(dialog, "Delete the subject");
  await dialog.getByText("42206").waitFor();
  await press(dialog, "Cancel");

  await follow(page, `${order}, version 1`);
  await page.getByRole("heading", { name: order }).waitFor();
  await press(page, "Delete version");
  await press(dialog, "Delete version 1");
  await press(page, "Delete version permanently");
  await dialog.getByLabel("to confirm").fill(order);
  await press(dialog, "Delete permanently");
  await page.locator('[data-schema="2"]').waitFor();
  await page.getByLabel("Compare with").waitFor({ state: "detached" });

  await press(page, "Change level");
  await dialog.getByLabel("Compatibility level").selectOption("FULL");
  await press(dialog, "Change the level");
  await page.getByText("Compatibility FULL,").waitFor();
  await press(page, "Delete subject");
  await press(dialog, "Delete the subject");
  await press(page, "Delete subject permanently");
  await dialog.getByLabel("to confirm").fill(order);
  await press(dialog, "Delete permanently");
  await page.getByLabel("Show deleted").click();
  await page.getByLabel("Filter by name").fill(order);
  await page.getByText("No subjects match").waitFor();
});

journey("a_message_is_written_in_the_form_of_its_schema", async ({ open }) => {
  const topic = await api.topic();
  const place = { type: "record", name: "Place", fields: [{ name: "city", type: "string" }] };
  const fields = [
    { name: "state", type: { type: "enum", name: "State", symbols: ["PLANNED", "DONE"] }, default: "PLANNED" },
    { name: "to", type: ["null", place], default: null },
    { name: "legs", type: { type: "array", items: "int" }, default: [], doc: "In kilometers." },
  ];
  await register(`${topic}-value`, record("Trip", ID, ...fields));
  const page = await open(`topics/${topic}/messages?dialog=produce`);
  const dialog = page.getByRole("dialog");
  await field(dialog, "id").fill(`${INT64_MAX}0`);
  await field(dialog, "to").check();
  await field(dialog, "city").fill("York");
  await field(dialog, "legs").fill("[7]");
  await press(dialog, "Write message");
  await check(page, "schema-produce", field(dialog, "id").and(page.locator("[aria-invalid]:focus")));
  await field(dialog, "id").fill(INT64_MAX);
  await choose(dialog.getByRole("group", { name: "Value format" }), "JSON");
  assert.equal(await field(dialog, "Value").inputValue(), `{"id":${INT64_MAX},"to":{"city":"York"},"legs":[7]}`);
  await press(dialog, "Write message");
  await dialog.getByRole("link", { name: "Written to partition 0 at offset 0" }).click();

  await checkLayout(page, "schema-message", payload(page, "value").getByText(INT64_MAX));
  assert.equal(await decoded(topic, 0), `{"id":${INT64_MAX},"state":"PLANNED","to":{"city":"York"},"legs":[7]}`);
  await follow(page, `${topic}-value, version 1`);
  await page.locator('[data-schema="1"]').waitFor();
});

test("a_message_with_a_schema_header_is_found_and_produced_again", async (browser) => {
  const topic = await api.topic();
  const proto = 'syntax = "proto3"; message Other { string name = 1; } message Trip { int64 id = 1; }';
  const { guid } = await register(`${topic}-value`, proto, { schemaType: "PROTOBUF" });
  // The last two bytes are the indexes of the file's second message.
  const header = { name: "__value_schema_id", value_base64: Buffer.from(`01${guid.replaceAll("-", "")}0202`, "hex").toString("base64") };
  await writeBytes(topic, [{ value: [0x08, 5], headers: [header] }, { value: "no schema" }]);
  const page = await browser.page(`topics/${topic}/messages`);
  await page.getByRole("link", { name: `${topic}-value` }).waitFor();
  await row(page, "0:1").getByText("no schema").waitFor();
  await page.goto(`${base}/ui/topics/${topic}/messages?filter=value.id==5&open=0:0`);
  await expectRows(page, ["0:0"]);

  await press(page, "Produce again");
  const dialog = page.getByRole("dialog");
  await press(dialog, "Write message");
  await dialog.getByText("at offset 2").waitFor();
  await field(dialog, "id").fill(INT64_MAX);
  await press(dialog, "Write message");
  await dialog.getByText("at offset 3").waitFor();
  const [original, , copy, edited] = await storedRecords(topic);
  assert.deepEqual([copy.value, copy.headers, edited.headers], [original.value, original.headers, []]);
  assert.equal(await decoded(topic, 3), `{"id":${INT64_MAX}}`);
});

test("a_processor_reads_and_writes_by_schemas", async (browser) => {
  const [topic, name] = [await api.topic(), unique("typed")];
  const [gate, subject] = [{ name: "gate", type: "string" }, `${name}-out-value`];
  await register(`${topic}-value`, record("Flight", ID, gate));
  const { id } = await register(subject, record("Boarding", gate, ID));
  await api.write(topic, `{"value":{"id":${INT64_MAX},"gate":"A1"},"value_format":"schema"}`);
  const page = await browser.page("processors");
  await press(page, "Deploy a processor");
  await fill(page, { "Processor name": name, Kind: "rekey", "Input topic": topic, "Input format": "schema", "New key": "gate" });
  await page.locator('datalist [value="gate"]').waitFor({ state: "attached" });
  await fill(page, { "Output topic": `${name}-out`, "Output subject": "no-such-subject" });
  await press(page.getByRole("dialog"), "Deploy processor");
  await checkLayout(page, "schema-deploy", page.locator('[name="output_subject"][aria-invalid]'));
  await fill(page, { "Output subject": subject });
  await save(page, "Deploy processor");
  await page.locator('[data-latest-key="A1"]').getByText(INT64_MAX).waitFor();

  // An edit keeps the schema, unless it asks for the latest.
  const latest = await register(subject, record("Boarding", gate, ID, { name: "seats", type: "int", default: 1 }));
  await follow(page, "Settings");
  await press(page, "Edit");
  await checkLayout(page, "schema-edit", page.getByLabel("Output schema"));
  await save(page, "Save changes");
  const { version, output_schema_id: kept } = await processor(name);
  assert.deepEqual([version, kept], [1, id]);
  await press(page, "Edit");
  await fill(page, { "Output schema": "latest" });
  await save(page, "Save changes");
  await checkLayout(page, "schema-settings", page.getByText(`${subject}, schema id ${latest.id}`));
  await remove(name);
});

test("a_worker_decodes_by_schemas_only_with_a_registry", async (browser) => {
  const topic = await api.topic();
  await register(`${topic}-value`, record("Trip", ID));
  await api.write(topic, '{"value":{"id":12345},"value_format":"schema"}');
  // A real worker needs Apache Kafka, so the broker passes for one.
  const cluster = { ...JSON.parse(await api.call("GET", "/api/v1/cluster")), worker_id: 7 };
  await browser.context.route("**/api/v1/cluster", (route) => route.fulfill({ json: cluster }));
  const urls = [];
  browser.context.on("request", (request) => urls.push(request.url()));
  for (const decodes of [false, true]) {
    cluster.decodes_schemas = decodes;
    const page = await browser.page(`topics/${topic}/messages?open=0:0`);
    await payload(page, "value").waitFor();
    assert.equal(urls.some((url) => url.includes("format=schema")), decodes);
    assert.equal((await payload(page, "value").textContent()).includes("12345"), decodes);
    assert.equal(await page.locator('a[href*="/schemas"]').count(), 0);
    await press(page, "Produce again");
    await field(page.getByRole("dialog"), "Value").waitFor();
  }
  assert.deepEqual(urls.filter((url) => url.includes("/subjects")), []);
});
