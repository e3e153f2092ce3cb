// The API reference at /docs.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { promisify } from "node:util";
import { component } from "../api.js";
import { accessibilityViolations } from "../browser.js";
import { api, base, INT64_MAX, test } from "../fixtures.js";

const open = (browser, address = "", viewport = undefined) => browser.page(`../docs#${address}`, viewport);
const field = (page, name) => page.getByLabel(name, { exact: true });
const press = (page, name) => page.getByRole("button", { name, exact: true }).press("Enter");
const status = (page, hasText) => page.getByRole("status").filter({ hasText }).waitFor();
const shown = (page, hasText) => field(page, "Response body").filter({ hasText }).waitFor();

async function visit(page, address) {
  await page.evaluate((hash) => new Promise((resolve) => {
    addEventListener("hashchange", () => resolve(), { once: true });
    location.hash = hash;
  }), address);
}

async function checkLayout(page) {
  assert.deepEqual(await accessibilityViolations(page), []);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "the page scrolls sideways");
}

for (const [width, colorScheme] of [[1600, "light"], [390, "dark"]]) {
  test(`docs: write, stream and delete at ${width} px`, async (browser) => {
    const topic = await api.topic();
    const page = await open(browser, "", { width, height: 900 });
    await page.emulateMedia({ colorScheme });
    assert.equal(await page.locator("main h2").first().textContent(), "Records");
    await field(page, "Find an operation").fill("topics records");
    await checkLayout(page);
    await page.locator('main a[href="#produce"]').press("Enter");
    await field(page, "topic").fill(topic);
    // The page reloads itself, because the browser process may not know its new address yet.
    await Promise.all([page.waitForEvent("load"), page.evaluate(() => void setTimeout(() => location.reload()))]);
    await press(page, "Send");
    await shown(page, '"offset": 0');
    await page.getByText("Fields of records").click();
    await checkLayout(page);

    await visit(page, `consume?topic=${topic}`);
    await field(page, "accept").selectOption("text/event-stream");
    await press(page, "Send");
    await shown(page, "hello");
    await api.write(topic, `{"value":${INT64_MAX}}`);
    await shown(page, INT64_MAX);
    await checkLayout(page);
    await Promise.all([page.waitForEvent("requestfailed"), press(page, "Stop")]);
    await status(page, "Stopped.");
    await field(page, "accept").selectOption("application/json");
    await press(page, "Send");
    await shown(page, `"value": ${INT64_MAX},`);

    await visit(page, `delete_topic?topic=${topic}`);
    await press(page, "Send");
    await checkLayout(page);
    // Cancel has the focus. Had it sent the request, the next one would get a 404.
    await page.keyboard.press("Enter");
    for (const expected of ["204 No Content in", "404 Not Found in"]) {
      await press(page, "Send");
      await press(page, "Send request");
      await status(page, expected);
    }
    await shown(page, "unknown_topic_or_partition");
  });
}

test("docs: the curl command sends what was typed, and a response stays text", async (browser) => {
  const topic = await api.topic();
  const value = "it's $(echo a) `echo b` \\ {a,  b}: <img src=x> ä";
  const page = await open(browser, `produce?topic=${topic}`);
  await browser.context.grantPermissions(["clipboard-read", "clipboard-write"]);
  await field(page, "Body").fill(JSON.stringify({ records: [{ value }] }, null, 1));
  await press(page, "Copy curl command");
  await promisify(execFile)("sh", ["-c", await page.evaluate(() => navigator.clipboard.readText())]);
  await field(page, "content-type").selectOption("application/x-ndjson");
  await press(page, "Send");
  await shown(page, /"written":[1-9]/);
  await visit(page, `consume?topic=${topic}`);
  await press(page, "Send");
  await status(page, "200 OK in");
  assert.equal(JSON.parse(await field(page, "Response body").textContent()).records[0].value, value);

  await api.write(topic, `{"value":"${"word ".repeat(100_000)}last"}`);
  await field(page, "accept").selectOption("text/event-stream");
  await press(page, "Send");
  await shown(page, "word last");
  await page.getByText("Only the end is shown").waitFor();
  // Leaving the operation closes its stream.
  await Promise.all([page.waitForEvent("requestfailed"), visit(page, "delete_records?topic=.")]);
  await press(page, "Send");
  assert.equal(await page.getByRole("dialog").count(), 0, "a dot segment would address another route");
});

test("docs: every operation has a page, and Markdown cannot add HTML", async (browser) => {
  const document = JSON.parse(await api.call("GET", "/openapi.json"));
  document.info.description = "**a** `<b>` <img src=x>\n[c](#produce) [d](javascript:void)\n\n- *e*\n- f_g_h\n\n```sh\ni\n\n<j>\n```";
  await browser.context.route("**/openapi.json", (route) => route.fulfill({ json: document }));
  const page = await open(browser);
  assert.equal(
    await page.locator(".prose").first().innerHTML(),
    '<p><strong>a</strong> <code>&lt;b&gt;</code> &lt;img src=x&gt; <a href="#produce" rel="noreferrer">c</a> [d](javascript:void)</p>' +
      "<ul><li><em>e</em></li><li>f_g_h</li></ul><pre>i\n\n&lt;j&gt;</pre>",
  );
  const operations = Object.values(document.paths).flatMap(Object.values);
  assert.equal(await page.locator(".operations a").count(), operations.length);
  for (const { operationId, summary } of operations) {
    await visit(page, operationId);
    assert.equal(await page.title(), `${summary} · HTTP API · Millstream`);
    assert.doesNotMatch(await page.locator("main").textContent(), /`|undefined|\[object /, operationId);
  }
});

test("docs: behind a path prefix, upload a file and return to the UI", async (browser) => {
  const prefix = "/tools/millstream";
  const proxy = createServer((incoming, outgoing) => {
    if (!incoming.url.startsWith(`${prefix}/`)) return outgoing.writeHead(404).end();
    const upstream = request(base + incoming.url.slice(prefix.length), { method: incoming.method, headers: incoming.headers });
    upstream.on("response", (response) => response.pipe(outgoing.writeHead(response.statusCode, response.headers)));
    upstream.on("error", () => outgoing.destroy());
    return incoming.pipe(upstream);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  try {
    browser.base = `http://127.0.0.1:${proxy.address().port}${prefix}`;
    const page = await open(browser, "upload_module");
    await field(page, "Body file").setInputFiles(component("delay-statistics"));
    assert.ok((await page.locator("[data-curl]").textContent()).includes(`'${browser.base}/api/v1/modules'`));
    await press(page, "Send");
    await shown(page, '"sha256"');
    await page.getByRole("link", { name: "Web UI", exact: true }).click();
    await page.getByRole("link", { name: "API", exact: true }).click();
    await field(page, "Find an operation").waitFor();
  } finally {
    proxy.close().closeAllConnections();
  }
});
