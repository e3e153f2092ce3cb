// Queues: their backlog, their dead letters and their settings.
import assert from "node:assert/strict";
import { api } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { save, unique } from "../processors.js";

journey("a_queue_shows_what_is_waiting_in_flight_and_dead_lettered", async ({ open }) => {
  const [topic, group] = [await api.topic(), unique("mailers")];
  const post = async (action, body) => JSON.parse(await api.call("POST", `/api/v1/queues/${group}/${action}`, JSON.stringify(body)));
  await api.write(topic, ...[1, 2, 3, 4, 5].map((value) => JSON.stringify({ value })));
  await api.call("PATCH", `/api/v1/queues/${group}/settings`, '{"lock_ms": 60000}');
  const { records } = await post("receive", { topic, limit: 2, wait: 20_000 });

  const usage = await open(`topics/${topic}/usage`);
  await checkLayout(usage, "queue-usage", usage.getByRole("link", { name: group }));

  const page = await open("groups");
  await follow(page, "Queues");
  await checkLayout(page, "queues", page.locator(`[data-queue="${group}"]`).getByText("failed messages are skipped"));
  await follow(page, group);
  await press(page, "Change settings");
  assert.deepEqual((await page.locator(".facts dd").allTextContents()).slice(0, 2), ["3", "2"]);
  await page.getByRole("dialog").getByLabel("Dead-letter topic").fill(`dlq.${topic}`);
  await checkLayout(page, "queue-settings", page.getByRole("dialog"));
  await save(page, "Change settings");
  await page.getByRole("link", { name: `dlq.${topic}` }).waitFor();
  await post("acknowledge", { reject: [records[0].receipt] });
  await check(page, "queue", page.getByText("holds 1 message"));

  await press(page, "Delete queue");
  await page.getByRole("dialog").getByRole("textbox").fill(group);
  await save(page, "Delete queue");
  await assert.rejects(api.call("GET", `/api/v1/queues/${group}`), /404/);
});
