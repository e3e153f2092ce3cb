// The browser part of proxies.py: proxies.mjs BASE_URL…
//
// At each URL, checks redirects, deep links, the live view, writes from the page, copying and the API reference.
import assert from "node:assert/strict";
import { Api } from "../clients/browser/api.js";
import { Browser } from "../clients/browser/browser.js";

async function check(browser, base) {
  const api = new Api(base);
  const topic = `proxied-${crypto.randomUUID().slice(0, 8)}`;
  const failed = [];
  browser.context.on("response", (response) => {
    if (response.status() >= 400) failed.push(`${response.status()} ${response.url()}`);
  });
  const page = await browser.page("");
  for (const path of ["/", "/ui"]) {
    await page.goto(`${base}${path}`);
    await page.locator("[data-broker]").waitFor();
    assert.equal(page.url(), `${base}/ui/`);
  }
  await page.getByRole("link", { name: "Topics" }).click();
  await page.getByRole("button", { name: "Create topic" }).click();
  await page.getByLabel("Name", { exact: true }).fill(topic);
  await page.getByLabel("Partitions").fill("1");
  await page.getByRole("button", { name: "Create", exact: true }).click();
  await page.waitForURL(`${base}/ui/topics/${topic}/messages`);

  await page.goto(`${base}/ui/topics/${topic}/messages?from=live`);
  await page.locator('[data-stream="open"]').waitFor();
  await api.write(topic, '{"value":"from the API"}');
  await page.locator('[data-id="0:0"]').getByText("from the API").click();

  // The value is copied and pasted, because the clipboard works differently on a host other than localhost.
  await page.getByRole("button", { name: "Copy value" }).click();
  await page.getByRole("button", { name: "Resume" }).click();
  await page.getByRole("button", { name: "Produce", exact: true }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Key", { exact: true }).fill("from the page");
  await dialog.getByLabel("Value", { exact: true }).press("ControlOrMeta+V");
  await dialog.getByRole("button", { name: "Write message" }).click();
  await page.locator('[data-id="0:1"]').getByText("from the page").waitFor();
  await dialog.getByRole("button", { name: "Close" }).click();
  const { records } = JSON.parse(await api.call("GET", `/api/v1/topics/${topic}/records?from=offset:1`));
  assert.deepEqual(records.map(({ key, value }) => [key, value]), [["from the page", "from the API"]]);

  // Relative URLs must still resolve after navigating from the deep link to a shorter path.
  await page.getByRole("link", { name: "Overview" }).click();
  await page.locator("[data-broker]").waitFor();
  assert.equal(await page.evaluate(() => document.baseURI), `${base}/ui/`);
  await page.getByRole("link", { name: "API", exact: true }).click();
  await page.getByText("/api/v1/topics/{topic}/records").first().waitFor();
  assert.deepEqual([...failed, ...browser.findings()], []);
}

for (const base of process.argv.slice(2)) {
  const browser = await Browser.open(base);
  try {
    await check(browser, base);
    console.log(`ok   ${base}`);
  } catch (error) {
    console.log([`FAIL ${base}`, error.stack, ...browser.findings()].join("\n"));
    process.exitCode = 1;
  } finally {
    await browser.close();
  }
}
