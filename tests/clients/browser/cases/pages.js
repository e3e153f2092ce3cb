// What all pages share: keyboard shortcuts, preferences, error pages, widths and assets.
import assert from "node:assert/strict";
import { api, base, row, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";

test("keyboard_shortcuts_navigate", async (browser) => {
  const topic = await api.topic();
  const page = await browser.page("");
  await page.locator("tr[data-broker]").waitFor();
  for (const [keys, name] of Object.entries({ gs: "Schemas", gg: "Groups", gl: "Pipelines", gp: "Processors", gx: "Transactions", gb: "Brokers", go: "Overview", gt: "Topics" })) {
    await page.keyboard.type(keys);
    await page.waitForFunction((title) => document.title === title, `${name} · Millstream`);
  }
  await page.keyboard.press("?");
  await check(page, "shortcuts", page.getByRole("dialog", { name: "Keyboard shortcuts" }));
  await page.keyboard.press("Escape");
  await page.locator("dialog").waitFor({ state: "detached" });
  await page.keyboard.type(`/${topic}`);
  await page.waitForURL(`**/ui/topics?filter=${topic}`);
  await page.getByRole("link", { name: topic }).press("Enter");
  await page.waitForURL(`**/ui/topics/${topic}/messages`);
});

journey("an_unknown_url_leads_back_and_the_theme_is_kept", async ({ open, isPhone }) => {
  const page = await open("nowhere");
  await check(page, "not-found", page.getByRole("heading", { name: "Page not found" }));
  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const systemBackground = await background();
  await page.getByLabel("Theme").selectOption(isPhone ? "light" : "dark");
  await page.reload();
  await follow(page, "Go to the overview");
  await page.locator("[data-broker]").waitFor();
  assert.notEqual(await background(), systemBackground);
});

test("a_list_that_fails_to_load_can_be_retried", async (browser) => {
  await api.topic();
  // Without polling, only the button can load the list.
  await browser.context.addInitScript(() => (window.setInterval = () => 0));
  await browser.context.route(/stats\/topics/, (route) => route.fulfill({ status: 502, body: "Bad Gateway" }));
  const page = await browser.page("topics");
  await check(page, "failed-list", page.getByRole("alert").getByText("status 502"));
  await browser.context.unroute(/stats\/topics/);
  await press(page, "Try again");
  await page.locator("[data-topic]").first().waitFor();
});

test("long_names_fit_every_width", async (browser) => {
  const topic = await api.topic(1, crypto.randomUUID().replaceAll("-", "").repeat(7));
  const page = await browser.page("");
  const tabs = ["partitions", "usage", "configs"].map((tab) => `topics/${topic}/${tab}`);
  for (const [index, path] of ["", "topics", "brokers", `brokers?topic=${topic}`, ...tabs].entries()) {
    await page.goto(`${base}/ui/${path}`);
    // The narrowest width of each layout, and a wide screen.
    for (const width of [390, 761, 1100, 1600]) {
      await page.setViewportSize({ width, height: 800 });
      await checkLayout(page, `long-names-${index}`, page.locator("tbody tr, .chart"));
    }
  }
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

test("a_first_visit_to_the_largest_page_loads_at_most_180_kb", async (browser) => {
  const topic = await api.topic();
  await api.write(topic, '{"value":1}');
  const page = await browser.page(`topics/${topic}/messages`);
  await row(page, "0:0").waitFor();
  const sizes = await page.evaluate(() =>
    performance.getEntries().flatMap(({ name, encodedBodySize }) => (name.includes("/ui/") ? encodedBodySize : [])),
  );
  const bytes = sizes.reduce((sum, size) => sum + size, 0);
  assert.ok(bytes > 0 && bytes <= 180_000, `${bytes} bytes`);
});
