// Sinks in lists and drawings, and the page of a sink. Each case has its own node, whose connection is a loopback receiver.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { Api } from "../api.js";
import { test } from "../fixtures.js";
import { check, follow, journey, press } from "../journey.js";
import { withCluster } from "../nodes.js";

const HTML = '<img src="x" onerror="document.title = 1"><b>Try `later`</b>';
const YAML = { "content-type": "application/yaml" };

/** `answer` gets a request's body, and returns the status and the body of the response. `body` gets the node's API. */
async function withReceiver(browser, answer, body) {
  const receiver = createServer(async (request, response) => {
    // A pause can end a request before its body has arrived.
    const [status, content] = answer(await text(request).catch(() => ""));
    response.writeHead(status).end(content);
  });
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  const directory = await mkdtemp(join(tmpdir(), "millstream-connections-"));

  try {
    const file = join(directory, "connections.properties");
    await writeFile(file, `crm.url=http://127.0.0.1:${receiver.address().port}\nlake.url=file://${directory}/lake\n`);

    const onNode = ({ base }) => {
      browser.base = base;
      return body(new Api(base));
    };
    await withCluster(1, onNode, [`millstream.connections.file=${file}`]);
  } finally {
    receiver.close().closeAllConnections();
    await rm(directory, { recursive: true });
  }
}

journey("sinks_a_failing_record_is_skipped_and_redriven", async ({ open, browser }) => {
  let isRepaired = false;
  const answer = (body) => (body.includes("bad") && !isRepaired ? [500, HTML] : [200, "thanks"]);

  await withReceiver(browser, answer, async (api) => {
    await api.topic(1, "orders");
    await api.call("PUT", "/api/v1/sinks/notify", "{ from: orders, start: earliest, http: { connection: crm, path: /hooks } }", YAML);
    await api.write("orders", '{"key":"a","value":{"note":"good"}}');

    const page = await open("pipelines");
    await check(page, "sinks", page.locator('[data-sink="notify"]'));
    await follow(page, "notify");
    await page.locator('[data-delivered="1"]').waitFor();
    const skip = page.getByRole("button", { name: "Skip a record of partition 0" });
    assert.equal(await skip.count(), 0);

    await api.write("orders", '{"key":"a","value":{"note":"bad"}}');
    const shown = page.locator('[data-attempt="0:1"][data-status="500"] + tr [data-answer]').first();
    assert.equal(await shown.textContent(), HTML);
    assert.equal(await page.locator("main img, [data-answer] *").count(), 0);
    await check(page, "sink-failing", skip);

    await skip.click();
    await check(page, "sink-skip", page.getByRole("dialog").getByText("partition 0, offset 1"));
    await press(page, "Skip record");
    await page.locator('[data-rejected="1"]').waitFor();
    await skip.waitFor({ state: "detached" });

    await press(page, "Pause");
    await page.locator('.head [data-state="paused"]').waitFor();
    isRepaired = true;
    await press(page, "Redrive");
    await press(page, "Redrive dead letters");
    await check(page, "sink-redrive", page.getByText("Sent 1 record."));
    await press(page, "Done");
    await press(page, "Resume");
    await page.locator('[data-delivered="2"]').waitFor();

    await follow(page, "notify-dead-letter");
    await page.locator("tr[data-id]").first().waitFor();
  });
});

test("sinks_are_linked_from_pipelines_and_topics_until_deleted", async (browser) => {
  const pipeline = "{ from: orders, steps: [{ filter: value.total > 10 }], to: large }";
  const sink = `from: large
start: earliest
http:
  connection: crm
  method: GET
  path: /customers/{id}
  parameters: { id: value.customer }
  reply: { as: profile, to: enriched }
`;

  await withReceiver(browser, () => [200, '{"tier":"gold"}'], async (api) => {
    await api.topic(1, "orders");
    await api.call("PUT", "/api/v1/pipelines/large-orders", pipeline, YAML);
    await api.call("PUT", "/api/v1/sinks/enrich", sink, YAML);
    await api.write("orders", '{"value":{"customer":"ada","total":20}}');

    const page = await browser.page("pipelines/large-orders");
    await check(page, "pipeline-sink", page.locator('.steps [data-sink="enrich"]'));
    await follow(page, "enrich");
    await check(page, "sink-reply", page.locator('[data-delivered="1"]'));

    await follow(page, "enriched");
    await page.locator("tr[data-id]").getByText("gold").waitFor();
    await follow(page, "Usage");
    await follow(page.getByRole("table", { name: "Sinks" }), "enrich");

    await press(page, "Delete sink");
    await page.getByRole("dialog").getByRole("textbox").fill("enrich");
    await press(page.getByRole("dialog"), "Delete sink");
    await page.locator('[data-pipeline="large-orders"]').waitFor();
    await page.locator("[data-sink]").waitFor({ state: "detached" });
    assert.deepEqual(JSON.parse(await api.call("GET", "/api/v1/sinks")).sinks, []);
  });
});

test("sinks_are_linked_behind_a_delay_and_show_their_files", async (browser) => {
  const pipeline = "{ from: orders, steps: [{ delay: { until: value.at } }], to: due }";

  await withReceiver(browser, () => [200, ""], async (api) => {
    await api.topic(1, "orders");
    await api.call("PUT", "/api/v1/pipelines/later", pipeline, YAML);
    await api.call("PUT", "/api/v1/sinks/archive", "{ from: due, start: earliest, files: { connection: lake, every: 1s } }", YAML);
    await api.write("orders", '{"value":{"at":"2099-01-01T00:00:00Z"}}');
    await api.write("orders", '{"value":{"at":"2020-01-01T00:00:00Z"}}');

    const page = await browser.page("pipelines/later");
    await check(page, "pipeline-delay", page.locator('[data-delayed="1"]'));
    await follow(page, "archive");
    await page.getByText("files in archive/").waitFor();
    await check(page, "sink-files", page.locator("[data-answer]").getByText(".jsonl.gz"));
  });
});
