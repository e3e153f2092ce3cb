// Transactions: finding and aborting one, what it hides, and the guarantee of a processor.
import assert from "node:assert/strict";
import { api, row, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { expectRows, payload } from "../messages.js";
import { fill, save, unique } from "../processors.js";
import { withProducer } from "../producer.js";

/** Changes the JSON that the node answers with. */
function rewrite(browser, url, change) {
  return browser.context.route(url, async (route) => {
    // A poll can be under way when the case ends.
    const json = await route.fetch().then((response) => response.json()).catch(() => undefined);
    if (json !== undefined) await route.fulfill({ json: change(json) });
  });
}

journey("an_open_transaction_is_found_and_aborted", async ({ open }) => {
  const [topic, id] = [await api.topic(), unique(`billing/ä ${"eu".repeat(40)}`)];
  await withProducer(id, topic, async (begin) => {
    await begin("pending");
    const page = await open(`topics/${topic}/messages`);
    await checkLayout(page, "messages-held-back", page.locator('[data-search="done"] [data-held-back-partitions="0"]'));
    await follow(page, "open transaction");
    await check(page, "partition-transactions", page.getByRole("dialog").locator('[data-held-back="coordinated"]'));
    await press(page, "Close");
    await checkLayout(page, "partitions-held-back", page.locator('[data-last-stable="0"]'));

    await follow(page, "Transactions");
    await page.getByLabel("Filter by prefix").fill(id.slice(0, -2));
    await page.getByLabel("Open only").click();
    await check(page, "transactions", page.getByText("1 transactional id shown. 1 has an open transaction."));
    await follow(page, id);
    await check(page, "transaction", page.locator(`[data-topic="${topic}"][data-partition="0"]`));
    await press(page, "Abort");
    await checkLayout(page, "transaction-abort", page.getByRole("dialog"));
    await save(page, "Abort transaction");
    assert.equal(JSON.parse(await api.call("GET", `/api/v1/topics/${topic}`)).partitions[0].last_stable_offset, 2);
    await page.getByText("No transaction is open.").waitFor();
    await page.goBack();
    await page.getByText("No transactions match.").waitFor();
  });
});

test("markers_and_uncommitted_messages_are_passed_or_explained", async (browser) => {
  const [topic, id, group] = [await api.topic(), unique("orders"), unique("audit")];
  await withProducer(id, topic, async (begin) => {
    // The markers are at offsets 1, 3 and 5.
    await (await begin("first")).commit();
    await (await begin("aborted")).abort();
    await (await begin("second")).commit();
    await begin("pending");
    await api.call("POST", `/api/v1/groups/${group}/reset`, JSON.stringify({ topic, to: "offset", offset: 1 }));

    const page = await browser.page(`topics/${topic}/messages?limit=1`);
    await expectRows(page, ["0:4"]);
    await page.locator('[data-held-back-partitions="0"]').waitFor();
    await press(page, "Older");
    await expectRows(page, ["0:0"]);
    await page.getByLabel("Page size").selectOption("20");
    await page.getByRole("combobox", { name: "Read" }).selectOption("read_uncommitted");
    await expectRows(page, ["0:6", "0:4", "0:2", "0:0"]);
    await row(page, "0:2").click();
    await payload(page, "value").getByText("aborted").waitFor();
    await press(page, "Download");
    const file = await fetch(await page.getByRole("link", { name: "Download", exact: true }).getAttribute("href"));
    assert.match(await file.text(), /first.*aborted.*second.*pending/s);

    await page.goto(`${browser.base}/ui/groups/${group}`);
    await check(page, "group-held-back", page.locator('[data-held-back="coordinated"]').getByRole("link", { name: id }));
    await follow(page.locator("[data-committed]"), "1");
    await payload(page, "value").getByText("second").waitFor();
  });
  await api.call("DELETE", `/api/v1/groups/${group}`);
});

// A node does not let a client leave a transaction hanging, so the answers are made up.
test("a_hanging_transaction_is_reached_from_its_fault_and_aborted", async (browser) => {
  const topic = await api.topic(2);
  const fault = { code: "hanging_transaction", severity: "critical", title: "It hangs", detail: "", remedy: "", partitions: [`${topic}-1`] };
  const hanging = { start_offset: 7, producer_id: 3, status: "hanging", transactional_id: null, age_ms: null, timeout_ms: null };
  let producers = [{ open_transaction: null }, { open_transaction: hanging }];
  await rewrite(browser, "**/stats/overview", (json) => ({ ...json, faults: [{ ...fault, subject: { kind: "cluster", name: "" } }] }));
  await rewrite(browser, "**/partitions/1/producers", () => ({ producers }));
  await rewrite(browser, /api\/v1\/transactions\?/, () => ({ transactions: [], next: null, complete: false }));
  await browser.context.route(`**/topics/${topic}/partitions/1/transactions/7/abort`, (route) => {
    producers = [];
    return route.fulfill({ status: 204 });
  });
  const page = await browser.page("");
  await follow(page.locator('[data-fault="hanging_transaction"]'), "Show transaction");
  await checkLayout(page, "hanging-transaction", page.locator('[data-held-back="hanging"]'));
  await press(page, "Abort");
  await press(page, "Abort transaction");
  await page.getByText("No transaction is open now.").waitFor();
  await press(page, "Close");
  await follow(page, "Transactions");
  await checkLayout(page, "transactions-incomplete", page.getByText("this list may be incomplete"));
  assert.equal(await page.getByText("No transactional ids yet").count(), 0);
});

test("a_refused_guarantee_is_shown_at_its_field", async (browser) => {
  const name = unique("latest");
  const json = { status: 400, code: "invalid_request", field: "guarantee", detail: "transactions are not enabled", request_id: "" };
  await browser.context.route(`**/api/v1/processors/${name}`, (route) => route.fulfill({ status: 400, json }));
  const page = await browser.page("processors?deploy=new");
  await fill(page, { "Processor name": name, Kind: "table", "Input topic": "in", "Output topic": "out" });
  await press(page, "Deploy processor");
  await checkLayout(page, "guarantee-refused", page.locator('[name="guarantee"][aria-invalid] + small', { hasText: json.detail }));
});
