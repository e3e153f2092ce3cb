// Finding messages: text, conditions, paging, positions and the live view.
import assert from "node:assert/strict";
import { api, base, row, rowIds, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import {
  choose,
  copied,
  expectOrders,
  expectRows,
  order,
  ORDER_PARTITIONS,
  orderId,
  orderTopic,
  payload,
  range,
} from "../messages.js";

const goesToLeeds = (n) => n % 7 === 2;

journey("messages_are_found_by_text_and_condition_and_shared_as_a_link", async ({ open, isPhone }) => {
  const topic = await orderTopic(360);
  const page = await open(`topics/${topic}/messages?limit=20`);
  await expectOrders(page, range(359, 340));
  assert.match(await page.title(), new RegExp(topic));
  await checkLayout(page, "messages-latest", page.getByRole("slider"));

  await page.keyboard.press("/");
  await page.keyboard.type("leeds");
  const inLeeds = range(359, 0).filter(goesToLeeds);
  await expectOrders(page, inLeeds.slice(0, 20));
  await page.getByText(/20 found in \d+ of up to 360 messages/).waitFor();
  await row(page, orderId(359)).locator("mark").getByText("Leeds").click();
  await check(page, "messages-found", payload(page, "value").locator("mark"));
  await press(page, "Older");
  await expectOrders(page, inLeeds.slice(20, 40));

  if (isPhone) await press(page, "Options");
  await press(page, "Add condition");
  await press(page, "Examples");
  await check(page, "messages-examples", page.getByRole("definition"));
  await press(page, 'headers["source"] == "web"');
  await page.keyboard.type(" && value.amount <");
  await page.keyboard.press("Enter");
  await checkLayout(page, "messages-condition", page.getByRole("alert").getByText("invalid_filter"));
  await page.keyboard.type(" 50");
  await page.keyboard.press("Enter");
  await expectOrders(page, [44, 30, 16, 2]);
  await page.getByText(/4 found in 360 messages.*Search complete/).waitFor();

  await row(page, orderId(30)).click();
  await page.goto(await copied(page, "Copy link"));
  await expectOrders(page, [44, 30, 16, 2]);
  assert.equal(await payload(page, "key").textContent(), "c-10030");
  assert.equal(await page.getByLabel("Search messages").inputValue(), "leeds");

  await page.getByLabel("Condition", { exact: true }).fill("value.amont > 1");
  await press(page, "Apply");
  await checkLayout(page, "messages-no-match", page.getByText(/could not be evaluated for 52 messages.*amont/));
  await press(page, "Clear the filter");
  await expectOrders(page, range(359, 340));
});

test("every_example_of_a_message_condition_is_valid", async (browser) => {
  const topic = await orderTopic(5);
  const page = await browser.page(`topics/${topic}/messages?filter=true`);
  await press(page, "Examples");
  const examples = page.getByRole("definition");
  await examples.first().waitFor();
  for (const filter of await examples.allTextContents()) {
    const { progress } = JSON.parse(
      await api.call("GET", `/api/v1/topics/${topic}/search?${new URLSearchParams({ filter, wait: 30_000 })}`),
    );
    assert.deepEqual([filter, progress.records_read, progress.first_filter_error], [filter, 5, undefined]);
  }
});

journey("a_message_search_stops_and_continues", async ({ open, browser }) => {
  const topic = await orderTopic(70);
  // Stands in for a large topic: each response has at most four matches, and the second request hangs.
  let requests = 0;
  await browser.context.route(/\/search\?/, async (route) => {
    requests += 1;
    const url = route
      .request()
      .url()
      .replace(/limit=\d+/, "limit=4")
      .replace(/wait=\d+/, "wait=30000");
    if (requests !== 2) await route.continue({ url });
  });
  const hanging = browser.context.waitForEvent("request", (request) => request.url().includes("cursor="));
  const page = await open(`topics/${topic}/messages?text=leeds&from=earliest`);
  await hanging;
  await checkLayout(page, "messages-searching", page.getByText(/4 found in \d+ of up to 70 messages \(.*B read\), up to/));
  await Promise.all([page.waitForEvent("requestfailed"), press(page, "Stop")]);
  await page.locator('[data-search="stopped"]').waitFor();
  await expectOrders(page, [2, 9, 16, 23]);
  await press(page, "Continue");
  await page.getByText(/10 found in 70 messages.*Search complete/).waitFor();
  await expectOrders(page, range(0, 69).filter(goesToLeeds));
});

journey("messages_are_paged_in_both_directions_from_any_position", async ({ open, isPhone }) => {
  const topic = await orderTopic(50, Date.UTC(2001, 0, 14, 23, 0, 0, 250));
  const page = await open(`topics/${topic}/messages?zone=utc&limit=20`);
  const turn = async (button, first, last) => {
    await press(page, button);
    await expectOrders(page, range(first, last));
  };
  await turn("Older", 29, 10);
  await turn("Older", 9, 0);
  await page.getByRole("button", { name: "Older", disabled: true }).waitFor();
  // The way back must come from the URL alone.
  await page.goto(page.url());
  await turn("Newer", 29, 10);
  await turn("Newer", 49, 30);

  await page.locator(".strip").getByText("latest").waitFor();
  await choose(page, "Time");
  await page.getByLabel("Start time (UTC)").fill("2001-01-14 23:24:00.251");
  await turn("Go", 25, 44);
  await check(page, "messages-time", row(page, orderId(25)).getByText("2001-01-14 23:25:00.250"));
  await turn("Older", 5, 24);

  await choose(page, "Offset");
  await page.getByLabel("Start offset").fill("-1");
  await press(page, "Go");
  await page.getByText("Enter a whole number").waitFor();
  await page.getByLabel("Start offset").fill("14");
  await turn("Go", 42, 49);
  if (isPhone) await press(page, "Options");
  await page.getByRole("combobox", { name: "Partition" }).selectOption("1");
  await expectOrders(page, [43, 46, 49]);
  await page.goBack();
  await expectOrders(page, range(42, 49));
  await page.getByLabel("Start offset").fill("17");
  await press(page, "Go");
  await page.getByText("No messages at offset 17 or later.").waitFor();
});

journey("the_strip_above_the_messages_jumps_to_a_time", async ({ open, isPhone }) => {
  const start = Date.now() - 200 * 60_000;
  const topic = await orderTopic(100, start);
  const page = await open(`topics/${topic}/messages?limit=20`);
  const strip = page.getByRole("slider");
  await strip.click({ position: { x: (await strip.boundingBox()).width / 4, y: 20 } });
  await page.waitForURL(/from=time/);
  const first = Math.ceil((Number(new URL(page.url()).searchParams.get("from").slice("time:".length)) - start) / 60_000);
  assert.ok(Math.abs(first - 50) < 5, `a quarter of 200 minutes is not at order ${first}`);
  await expectOrders(page, range(first, first + 19));
  await checkLayout(page, "messages-strip", strip);
  await strip.press("Home");
  await strip.press("Enter");
  await expectOrders(page, range(0, 19));

  await api.write(topic, order(100, Date.now()));
  if (isPhone) await press(page, "Options");
  await page.getByLabel("Within").selectOption("1h");
  await expectOrders(page, [100]);
});

journey("live_messages_are_filtered_and_paused_and_have_no_limit", async ({ open }) => {
  const topic = await api.topic(ORDER_PARTITIONS);
  // Every third order is in partition 0, so these arrive in order.
  const write = (first, last) => api.write(topic, ...range(first, last).map((n) => order(3 * n, Date.now())));
  const expectOffsets = (first, last) =>
    expectRows(
      page,
      range(first, last).map((offset) => `0:${offset}`),
    );
  const page = await open(`topics/${topic}/messages?from=live&text=canal&filter=offset>=3`);
  await page.locator('[data-stream="open"]').waitFor();
  await page.getByText("Waiting for the next matching message.").waitFor();
  await api.write(topic, ...range(0, 4).map(() => '{"partition":1,"value":"no match"}'));
  await write(0, 4);
  await expectOffsets(4, 3);

  await press(page, "Pause");
  await write(5, 2504);
  await check(page, "messages-paused", page.getByText("Paused: 2,500 new"));
  assert.deepEqual(await rowIds(page), ["0:4", "0:3"]);
  await press(page, "Resume");
  await expectOffsets(2504, 2465);
  await checkLayout(page, "messages-live", page.getByText(/2,502 matching messages, .* per second/));

  await row(page, "0:2504").click();
  await payload(page, "value").waitFor();
  await write(2505, 2505);
  await page.getByText("Paused: 1 new").waitFor();
  await press(page, "Close the message");
  await expectOffsets(2505, 2466);
  await press(page, "Older");
  await expectOffsets(2465, 2426);
  await page.getByText("41–80 of the last 2,000").waitFor();
});

/** A record that is also a window result, so that one large topic serves both the Messages and the Results tab. */
function result(partition, timestamp) {
  const window = { start: timestamp, end: timestamp + 1, kind: "final" };
  const headers = Object.entries(window).map(([name, value]) => ({ name: `window.${name}`, value: String(value) }));
  return JSON.stringify({ partition, timestamp, key: `key-${partition}`, value: { count: 1 }, headers });
}

test("messages_of_1000_partitions_can_be_read", async (browser) => {
  const topic = await api.topic(1000);
  const { name } = await api.deploy(await api.topic(), { output: topic });
  await api.write(topic, ...range(0, 999).map((partition) => result(partition, partition)));
  await api.write(topic, ...range(1, 30).map((n) => result(777, 2000 + n)));
  const firstOf = (partitions) => partitions.map((partition) => `${partition}:0`);
  const page = await browser.page(`topics/${topic}/messages`);
  await expectRows(page, [...range(30, 1).map((offset) => `777:${offset}`), ...firstOf(range(999, 980))]);
  await press(page, "Older");
  await expectRows(page, firstOf(range(979, 930)));

  await choose(page, "Offset");
  await page.getByLabel("Start offset").fill("29");
  await press(page, "Go");
  await expectRows(page, ["777:29", "777:30"]);
  await choose(page, "Earliest");
  await expectRows(page, firstOf(range(0, 49)));
  await choose(page, "Live");
  await page.locator('[data-stream="open"]').waitFor();
  await api.write(topic, result(999, 3000));
  await expectRows(page, ["999:1"]);

  await follow(page, "Partitions");
  await checkLayout(page, "many-partitions", page.locator('tr[data-partition="0"]'));
  await page.goto(`${base}/ui/processors/${name}/results`);
  await checkLayout(page, "many-results", page.locator('[data-results="caught-up"][data-windows="1031"]'));
  await api.call("DELETE", `/api/v1/processors/${name}`);
  await api.call("DELETE", `/api/v1/topics/${topic}`);
});
