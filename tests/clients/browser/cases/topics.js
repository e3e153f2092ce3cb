// The topic list, and creating, changing and deleting a topic.
import assert from "node:assert/strict";
import { api, flight, INT64_MAX, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";

const unique = (prefix) => `${prefix}-${crypto.randomUUID().slice(0, 8)}`;
const get = async (path) => JSON.parse(await api.call("GET", `/api/v1/${path}`));
const configOf = async (topic, key) => (await get(`topics/${topic}/configs`)).configs.find(({ name }) => name === key);
const createGroup = (group, topic) => api.call("POST", `/api/v1/groups/${group}/reset`, JSON.stringify({ topic, to: "earliest" }));
const messages = (count, partition = 0) => Array.from({ length: count }, (_, value) => JSON.stringify({ value, partition }));

function listed(page, ...names) {
  return page.waitForFunction(
    (expected) => [...document.querySelectorAll("[data-topic]")].map(({ dataset }) => dataset.topic).join() === expected,
    names.join(),
  );
}

journey("topics_are_filtered_and_sorted_by_the_url", async ({ open }) => {
  // The other cases leave more than a page of topics behind. These must be on the first page of the unfiltered list.
  const prefix = unique("0-list");
  const small = await api.topic(1, `${prefix}-${"a".repeat(200)}`);
  const large = await api.topic(3, `${prefix}-b`);
  await api.write(large, ...messages(1234));
  await createGroup(prefix, large);
  const page = await open("topics");
  await page.getByLabel("Filter by name").fill(prefix.toUpperCase());
  await listed(page, large, small);
  await check(page, "topics", page.locator("[data-topic]", { hasText: /1,234.*unlimited.*1 group/ }));
  assert.equal(await page.title(), "Topics · Millstream");
  assert.equal(await page.locator("[data-topic] button").count(), 0);

  await press(page, "Name");
  await listed(page, small, large);
  await page.reload();
  await listed(page, small, large);
  await page.getByRole("radio", { name: "Unread" }).click();
  await listed(page, small);
  await page.getByLabel("Filter by name").fill("no such name");
  await checkLayout(page, "topics-no-match", page.getByText("No topics match"));
  await press(page, "Clear the filter");
  await page.locator(`[data-topic="${large}"]`).waitFor();
  assert.equal(await page.getByLabel("Filter by name").inputValue(), "");
  await api.call("DELETE", `/api/v1/groups/${prefix}`);
});

test("the_topic_list_sends_no_request_per_topic_or_group", async (browser) => {
  const prefix = unique("many");
  const names = Array.from({ length: 102 }, (_, n) => `${prefix}-${100 + n}`);
  const read = names.slice(0, 10);
  await Promise.all(names.map((name) => api.topic(1, name)));
  await Promise.all(read.map((name) => createGroup(name, name)));
  const page = await browser.page(`topics?filter=${prefix}&sort=name`);
  await listed(page, ...names.slice(0, 100));
  await page.getByRole("link", { name: "1 group" }).nth(read.length - 1).waitFor();
  await press(page, "Next page");
  await listed(page, ...names.slice(100));
  const expected = ["whoami", "cluster", "stats/overview", "stats/topics"];
  assert.deepEqual(new Set(browser.requests), new Set(expected.map((path) => `/api/v1/${path}`)));
  await Promise.all(read.map((name) => api.call("DELETE", `/api/v1/groups/${name}`)));
  await Promise.all(names.map((name) => api.call("DELETE", `/api/v1/topics/${name}`)));
});

journey("a_topic_is_created_extended_and_trimmed", async ({ open }) => {
  const topic = unique("created");
  const page = await open("topics");
  const dialog = page.getByRole("dialog");
  await press(page, "Create topic");
  await dialog.getByLabel("Name").fill(await api.topic());
  await dialog.getByLabel("Partitions").fill("2");
  await dialog.getByLabel("Retention").fill("2 weeks");
  await dialog.getByLabel("Configuration").fill("segment.bytes=64 MiB");
  await press(dialog, "Create");
  await check(page, "create-topic", dialog.getByText("topic_already_exists", { exact: true }));
  await dialog.getByLabel("Name").fill(topic);
  await press(dialog, "Create");
  await page.waitForURL(`**/ui/topics/${topic}/messages`);
  assert.equal((await configOf(topic, "retention.ms")).value, "1209600000");
  assert.equal((await configOf(topic, "segment.bytes")).value, "67108864");

  await api.write(topic, ...messages(10, 0), ...messages(10, 1));
  await follow(page, "Partitions");
  await press(page, "Add partitions");
  await check(page, "add-partitions", dialog.getByText("No group or processor uses"));
  await dialog.getByLabel("New total").press("Enter");
  await page.locator("button:focus", { hasText: "Add partitions" }).waitFor();
  await check(page, "partitions", page.locator('tr[data-partition="2"] td:nth-child(2):text-is("0")'));
  assert.equal(await page.title(), `${topic} · Partitions · Millstream`);

  const starts = async () => (await get(`topics/${topic}`)).partitions.map(({ start }) => start);
  await press(page, "Trim messages");
  await dialog.getByLabel("Partition").selectOption("1");
  await dialog.getByLabel("to confirm").fill(topic);
  await dialog.getByLabel("Before offset").fill("11");
  await check(page, "trim", dialog.getByText("Partition 1 ends at offset 10."));
  await dialog.getByLabel("Before offset").fill("4");
  await press(dialog, "Delete up to 4 messages");
  await dialog.waitFor({ state: "detached" });
  assert.deepEqual(await starts(), [0, 4, 0]);

  await press(page, "Trim messages");
  await dialog.getByLabel("to confirm").fill(topic);
  await api.write(topic, ...messages(1, 0), ...messages(1, 2));
  await press(dialog, "Delete up to 16 messages");
  await dialog.waitFor({ state: "detached" });
  assert.deepEqual(await starts(), [10, 10, 0], "messages written after the preview are kept");
});

journey("the_configuration_is_edited_in_place", async ({ open }) => {
  const topic = await api.topic();
  const page = await open(`topics/${topic}/configs`);
  const value = page.getByLabel("New value");
  const saved = async (key) => {
    await page.locator("form.editor").getByRole("button", { name: "Save" }).click();
    await value.waitFor({ state: "detached" });
    return configOf(topic, key);
  };
  const { documentation } = await configOf(topic, "retention.ms");
  await checkLayout(page, "configuration", page.getByText(documentation.replaceAll("`", "")));
  const marks = (name) => page.locator(`[data-config="${name}"]`).getByText("no effect").count();
  assert.deepEqual([await marks("remote.storage.enable"), await marks("retention.ms")], [1, 0]);
  await page.getByLabel("Only keys set on this topic").click();
  await press(page, "Edit retention.ms");
  await value.fill("3 months");
  await page.getByText("Enter a duration").waitFor();
  await value.fill("3m");
  await page.getByLabel("delete messages older than 3 min").check();
  await value.fill("1d 12h");
  await check(page, "edit-configuration", page.locator("form.editor button:disabled"));
  await page.getByLabel("delete messages older than 36 h").check();
  assert.equal((await saved("retention.ms")).value, "129600000");
  await page.locator('[data-config="retention.ms"]', { hasText: "36 h" }).locator("button:focus").press("Enter");
  await page.getByLabel("Use the default").check();
  assert.notEqual((await saved("retention.ms")).source, "DYNAMIC_TOPIC_CONFIG");

  const key = "message.timestamp.after.max.ms";
  await press(page, `Edit ${key}`);
  await value.fill("-5");
  await value.press("Enter");
  await page.getByText(`Could not change ${key}`).waitFor();
  const large = String(BigInt(INT64_MAX) - 1n);
  await value.fill(large);
  assert.equal((await saved(key)).value, large);
  await checkLayout(page, "large-value", page.getByRole("cell", { name: large }));
});

journey("the_users_of_a_topic_are_named_before_it_is_deleted", async ({ open }) => {
  const topic = await api.topic(1, unique("u".repeat(100)));
  await api.write(topic, flight("JFK", Date.now()), flight("LAX", Date.now()));
  const { name: processor } = await api.deploy(topic);
  const page = await open(`topics/${topic}/usage`);
  await page.getByRole("link", { name: processor }).waitFor();

  // The page has not seen this group yet, so the dialog must ask again.
  const group = unique("billing");
  assert.equal(await page.getByRole("button", { name: "Delete topic" }).count(), 0, "only the Configuration tab offers it");
  await follow(page, "Configuration");
  await createGroup(group, topic);
  await press(page, "Delete topic");
  const dialog = page.getByRole("dialog");
  await dialog.getByText(`Processor ${processor} reads this topic.`).waitFor();
  assert.ok(await dialog.getByText(`Group ${group} has 0 members and 2 unread messages.`).isVisible());
  await dialog.getByLabel("to confirm").fill("something else");
  await check(page, "delete-topic", dialog.getByRole("button", { name: "Delete topic", disabled: true }));
  await press(dialog, "Cancel");
  await follow(page, "Usage");
  await check(page, "usage", page.getByRole("link", { name: group }));

  await api.call("DELETE", `/api/v1/processors/${processor}`);
  await follow(page, "Configuration");
  await press(page, "Delete topic");
  await dialog.getByLabel("to confirm").fill(topic);
  await press(dialog, "Delete topic");
  await page.waitForURL("**/ui/topics");
  await page.locator("[data-topic]").first().waitFor();
  await page.goBack();
  await check(page, "missing-topic", page.getByRole("alert").getByText("unknown_topic_or_partition", { exact: true }));
});
