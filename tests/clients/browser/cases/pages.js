// The main workflows of each page.
import assert from "node:assert/strict";
import { accessibilityViolations } from "../browser.js";
import { api, base, row, test } from "../fixtures.js";

test("a_topic_is_created_and_deleted", async (browser) => {
  const page = await browser.page("topics");
  const name = `created-${crypto.randomUUID().slice(0, 8)}`;
  await page.getByRole("button", { name: "Create topic" }).click();
  await page.getByLabel("Name", { exact: true }).fill(name);
  await page.getByLabel("Partitions").fill("3");
  await page.getByLabel("Configuration").fill("cleanup.policy=compact");
  await page.getByRole("button", { name: "Create", exact: true }).click();
  await page.waitForURL(`**/ui/topics/${name}/messages`);
  await page.getByText("No messages.").waitFor();
  await page.getByRole("link", { name: "Partitions" }).click();
  await page.locator('tr[data-partition="2"]').waitFor();
  assert.equal(await page.locator("tr[data-partition]").count(), 3);
  await page.getByRole("link", { name: "Configuration" }).click();
  await page.getByLabel("Filter by key").fill("cleanup.policy");
  await page.getByRole("row", { name: /cleanup\.policy.*compact.*dynamic topic config/ }).waitFor();

  await page.getByRole("button", { name: "Delete topic" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel(/Type .* to confirm/).fill("something else");
  assert.ok(await dialog.getByRole("button", { name: "Delete topic" }).isDisabled());
  await dialog.getByLabel(/Type .* to confirm/).fill(name);
  await dialog.getByRole("button", { name: "Delete topic" }).click();
  await page.waitForURL("**/ui/topics");
  await page.getByRole("heading", { name: "Topics" }).waitFor();
  await page.locator(`[data-topic="${name}"]`).waitFor({ state: "detached" });
});

test("server_errors_show_their_problem_code", async (browser) => {
  const taken = await api.topic();
  const page = await browser.page("topics");
  await page.getByRole("button", { name: "Create topic" }).click();
  await page.getByLabel("Name", { exact: true }).fill(taken);
  await page.getByRole("button", { name: "Create", exact: true }).click();
  const alert = page.getByRole("alert");
  await alert.getByText("topic_already_exists", { exact: true }).waitFor();
  await page.goto(`${base}/ui/topics/there-is-no-such-topic/messages`);
  await page.getByRole("alert").getByText("unknown_topic_or_partition", { exact: true }).waitFor();
});

test("keyboard_shortcuts_navigate", async (browser) => {
  const topic = await api.topic();
  await api.write(topic, '{"value":1}', '{"value":2}');
  const page = await browser.page("");
  await page.getByRole("heading", { name: "Overview" }).waitFor();
  await page.locator("tr[data-broker]").first().waitFor();
  await page.keyboard.press("g");
  await page.keyboard.press("t");
  await page.waitForURL("**/ui/topics");
  await page.getByRole("heading", { name: "Topics" }).waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type(topic);
  await page.waitForURL(`**/ui/topics?filter=${topic}`);
  await page.locator(`[data-topic="${topic}"] a`).click();
  await row(page, "0:1").waitFor();
  await row(page, "0:0").focus();
  await page.keyboard.press("j");
  await page.locator('[role=row][data-id="0:1"]:focus').waitFor();
  await page.keyboard.press("Enter");
  await page.locator('[data-payload="value"]').waitFor();
  await page.keyboard.press("Escape");
  await page.locator('[data-payload="value"]').waitFor({ state: "detached" });
  await page.keyboard.press("?");
  await page.getByRole("dialog", { name: "Keyboard shortcuts" }).waitFor();
  await page.keyboard.press("Escape");
  await page.getByRole("dialog", { name: "Keyboard shortcuts" }).waitFor({ state: "detached" });
});

test("pages_are_accessible_in_both_themes", async (browser) => {
  const topic = await api.topic(2);
  await api.write(topic, '{"key":"k","value":{"a":1},"headers":[{"name":"h","value":"v"}]}', '{"key":"k","value":null}');
  const { records } = JSON.parse(await api.call("GET", `/api/v1/topics/${topic}/records`));
  const messageId = `${records[0].partition}:${records[0].offset}`;
  const opened = (role, name) => (page) => page.getByRole(role, { name }).first();
  const pages = [
    ["", (page) => page.locator("tr[data-broker]").first()],
    ["topics", (page) => page.locator(`[data-topic="${topic}"]`)],
    ["topics?filter=no-such-name", (page) => page.getByText(/No topics match/)],
    [`topics/${topic}/messages?open=${messageId}`, (page) => page.locator('[data-payload="value"]')],
    [`topics/${topic}/messages?from=live`, (page) => page.locator('[data-stream="open"]')],
    [`topics/${topic}/partitions`, (page) => page.locator("tr[data-partition]").first()],
    [`topics/${topic}/configs`, opened("row", /cleanup\.policy/)],
    ["topics/there-is-no-such-topic/messages", opened("alert", "")],
    ["processors", opened("region", "Modules")],
    [`brokers?topic=${topic}`, opened("region", "Partitions")],
    ["nowhere", (page) => page.getByRole("heading", { name: "Page not found" })],
  ];
  const found = [];
  for (const theme of ["light", "dark"]) {
    for (const [path, seen] of pages) {
      const page = await browser.page(path);
      await page.emulateMedia({ colorScheme: theme });
      await seen(page).waitFor();
      found.push(...(await accessibilityViolations(page)).map((line) => `${theme} ${path}: ${line}`));
      await page.close();
    }
    const page = await browser.page(`topics/${topic}/messages`);
    await page.emulateMedia({ colorScheme: theme });
    await page.getByRole("button", { name: "Produce" }).click();
    await page.getByRole("dialog").waitFor();
    found.push(...(await accessibilityViolations(page)).map((line) => `${theme} produce: ${line}`));
    await page.close();
  }
  assert.deepEqual(found, []);
});

test("assets_are_compressed_cached_and_have_a_security_policy", async () => {
  const page = await fetch(`${base}/ui/processors/x/results`, { headers: { "accept-encoding": "gzip" } });
  const text = await page.text();
  assert.equal(page.headers.get("cache-control"), "no-cache");
  assert.match(page.headers.get("content-security-policy"), /^default-src 'self';/);
  assert.equal(new URL(text.match(/<base href="([^"]+)"/)[1], page.url).href, `${base}/ui/`);
  const script = text.match(/src="\.\/(assets\/[^"]+\.js)"/)[1];
  const loaded = await fetch(`${base}/ui/${script}`, { headers: { "accept-encoding": "gzip" } });
  assert.match(loaded.headers.get("cache-control"), /immutable/);
  assert.equal(loaded.headers.get("content-encoding"), "gzip");
  assert.ok(Number(loaded.headers.get("content-length")) < 180 * 1024);
  const again = await fetch(`${base}/ui/${script}`, {
    headers: { "accept-encoding": "gzip", "if-none-match": loaded.headers.get("etag") },
  });
  assert.equal(again.status, 304);
  assert.equal((await fetch(`${base}/ui/assets/gone.js`)).status, 404);
  const root = await fetch(`${base}/`, { redirect: "manual" });
  assert.deepEqual([root.status, new URL(root.headers.get("location"), root.url).href], [307, `${base}/ui/`]);
});
