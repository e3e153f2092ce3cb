// Consumer groups: finding lag, resetting offsets and deleting.
import assert from "node:assert/strict";
import { consume, withConsumer } from "../consumer.js";
import { api, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";

const MINUTE_MS = 60_000;
const NOON = Date.UTC(2024, 0, 15, 12);

const unique = (prefix) => `${prefix}-${crypto.randomUUID().slice(0, 8)}`;
const pathOf = (group) => `groups/${encodeURIComponent(group)}`;
const commit = (group, request) => api.call("POST", `/api/v1/${pathOf(group)}/reset`, JSON.stringify(request));
const remove = (group) => api.call("DELETE", `/api/v1/${pathOf(group)}`);
const offsetsOf = async (group) =>
  JSON.parse(await api.call("GET", `/api/v1/${pathOf(group)}`)).offsets.map(({ committed }) => committed);
const choose = (page, name) => page.getByRole("radio", { name }).click();

/** A topic whose two partitions have 10 and 4 messages, one a minute from `NOON`. */
async function orders(name) {
  const topic = await api.topic(2, name);
  const messages = (length, partition) =>
    Array.from({ length }, (_, n) => JSON.stringify({ partition, value: n, timestamp: NOON + n * MINUTE_MS }));
  await api.write(topic, ...[10, 4].flatMap(messages));
  return topic;
}

/** Waits for the preview with this effect, and returns `old>new` of each partition. */
async function preview(page, effect) {
  const rows = page.getByRole("region", { name: `The group would ${effect}`, exact: true }).locator("[data-new]");
  await rows.first().waitFor();
  return rows.evaluateAll((found) => found.map(({ dataset }) => `${dataset.old}>${dataset.new}`));
}

async function apply(page) {
  await press(page, "Reset offsets");
  await page.locator('[data-reset="applied"]').waitFor();
}

journey("a_lagging_group_is_found_reset_and_deleted", async ({ open }) => {
  const topic = await orders(unique("orders".repeat(30)));
  const [group, other] = [unique("billing".repeat(26)), unique("audit")];
  await commit(group, { topic, to: "offset", offset: 3 });
  await consume(other, topic);

  const page = await open("groups?zone=utc");
  await page.getByLabel("Filter by name or topic").fill(topic);
  await page.locator(`[data-group="${other}"][data-lag="0"]`).waitFor();
  await check(page, "groups", page.locator(`[data-group="${group}"][data-lag="8"][data-group-state="Empty"]`));
  await choose(page, "Behind");
  await page.locator(`[data-group="${other}"]`).waitFor({ state: "detached" });
  await follow(page, group);
  await check(page, "group", page.locator('[data-partition="0"][data-committed="3"][data-lag="7"]'));
  assert.equal(await page.title(), `${group} · Groups · Millstream`);
  await page.getByRole("img", { name: /^Lag\. messages: at most [1-8]/ }).waitFor();

  await follow(page, "Reset offsets");
  assert.deepEqual(await preview(page, "read 6 messages again"), ["3>0", "3>0"]);
  await choose(page, "Offset");
  await page.getByText("Enter an offset").waitFor();
  assert.equal(await page.getByRole("button", { name: "Reset offsets" }).count(), 0, "there is no reset without a preview");
  await page.getByLabel("New offset").fill("8");
  assert.deepEqual(await preview(page, "skip 6 messages"), ["3>8", "3>4"]);
  await check(page, "group-reset", page.getByText("out of range in 1 partition"));
  assert.deepEqual(await offsetsOf(group), [3, 3]);
  await apply(page);
  assert.deepEqual(await consume(group, topic), ["0:8", "0:9"]);

  await follow(page, "Back to the group");
  await press(page, "Delete group");
  await page.getByLabel(/to confirm/).fill(group);
  await checkLayout(page, "group-delete", page.getByRole("dialog"));
  await page.keyboard.press("Enter");
  await page.getByRole("table", { name: "Groups" }).waitFor();
  await assert.rejects(offsetsOf(group), /404/);
  await remove(other);
});

journey("a_group_with_members_cannot_be_reset_until_they_leave", async ({ open }) => {
  const [topic, group] = [await orders(), unique("shipping")];
  await commit(group, { topic, to: "latest" });
  const page = await open(pathOf(group));
  await withConsumer(group, topic, async () => {
    await checkLayout(page, "group-members", page.locator('[data-member] + [data-partition="0"] + [data-partition="1"]'));
    await press(page, "Delete group");
    await page.getByRole("dialog").getByText("Stop the group's 1 member first").waitFor();
    await page.keyboard.press("Escape");
    await follow(page, "Reset offsets");
    await preview(page, "read 14 messages again");
    await checkLayout(page, "group-reset-blocked", page.getByText("Stop the group's 1 member first"));
    assert.ok(await page.getByRole("button", { name: "Reset offsets" }).isDisabled());
  });
  await apply(page);
  assert.deepEqual(await offsetsOf(group), [0, 0]);
  await follow(page, "Back to the group");
  await checkLayout(page, "group-departed", page.getByRole("region", { name: "Members that left" }));
  await remove(group);
});

test("a_group_reset_commits_exactly_its_preview", async (browser) => {
  const [topic, group] = [await orders(), unique("exact")];
  await commit(group, { topic, to: "earliest" });
  const page = await browser.page(`${pathOf(group)}/reset?to=time`);
  // The browser is in Berlin. Partition 1 has no message that late, so it moves to its end.
  await page.getByLabel("local time", { exact: true }).fill("2024-01-15T13:06");
  assert.deepEqual(await preview(page, "skip 10 messages"), ["0>6", "0>4"]);
  await page.goto(`${page.url()}&zone=utc`);
  assert.deepEqual(await preview(page, "skip 10 messages"), ["0>6", "0>4"]);
  assert.match(await page.getByLabel("UTC", { exact: true }).inputValue(), /^2024-01-15T12:06/);

  await choose(page, "Latest");
  await preview(page, "skip 14 messages");
  await commit(group, { to: "offset", offset: 1 });
  await press(page, "Reset offsets");
  await page.getByRole("alert").getByText("stale_plan").waitFor();
  assert.deepEqual(await preview(page, "skip 12 messages"), ["1>10", "1>4"]);
  await api.write(topic, '{"partition":0,"value":"after the preview"}');
  await apply(page);
  assert.deepEqual(await offsetsOf(group), [10, 4]);

  await choose(page, "Shift");
  await page.getByLabel("Shift by").fill("-3");
  await page.getByRole("combobox", { name: "Topic" }).selectOption(topic);
  await page.getByRole("combobox", { name: "Partition" }).selectOption("1");
  assert.deepEqual(await preview(page, "read 3 messages again"), ["4>1"]);
  await apply(page);
  assert.deepEqual(await offsetsOf(group), [10, 1]);
  await remove(group);
});

test("a_group_name_can_have_any_characters", async (browser) => {
  const topic = await orders();
  const names = ["a/reset", "%2F 100% ?#&+\\$group", "<b>größe</b> '\"😀\n.js"].map((name) => `${topic}${name}`);
  for (const [offset, group] of names.entries()) await commit(group, { topic, to: "offset", offset });
  const page = await browser.page(`groups?filter=${topic}`);
  for (const [offset, group] of names.entries()) {
    await page.locator(`tr[data-group][data-lag="${14 - 2 * offset}"] .name`).click();
    await page.locator(`[data-partition="0"][data-committed="${offset}"]`).waitFor();
    await page.reload();
    assert.equal(await page.locator("[data-group]").getAttribute("data-group"), group);
    await page.goBack();
  }
  await Promise.all(names.map(remove));
});

test("the_group_list_is_sorted_and_paged_without_a_request_per_group", async (browser) => {
  const topic = await orders();
  const names = Array.from({ length: 101 }, (_, n) => `${topic}-${100 + n}`);
  await Promise.all(names.map((group) => commit(group, { topic, to: "latest" })));
  const page = await browser.page(`groups?filter=${topic}&sort=name`);
  await page.locator(`[data-group="${names[0]}"]:first-child`).waitFor();
  await page.getByRole("button", { name: /^Name/ }).click();
  await page.locator(`[data-group="${names[100]}"]:first-child`).waitFor();
  await press(page, "Next page");
  await page.locator(`[data-group="${names[0]}"]:only-child`).waitFor();
  assert.deepEqual(new Set(browser.requests.filter((path) => path.includes("groups"))), new Set(["/api/v1/stats/groups"]));
  await Promise.all(names.map(remove));
});

journey("the_lag_is_a_range_while_an_assigned_partition_has_no_commit", async ({ open }) => {
  const [topic, group] = [await orders(), unique("partly")];
  await commit(group, { topic, partitions: [0], to: "offset", offset: 3 });
  const member = `/api/v1/${pathOf(group)}/consumers/silent`;
  await api.call("POST", `${member}/poll`, JSON.stringify({ topics: [topic] }));
  const page = await open(`groups?filter=${group}`);
  await checkLayout(page, "groups-range", page.locator(`[data-group="${group}"]`).getByText("7 to 11"));
  await follow(page, group);
  await checkLayout(page, "group-range", page.getByText("7 to 11 messages."));
  await api.call("DELETE", member);
  await remove(group);
});
