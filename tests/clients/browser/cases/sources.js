// Sources in lists and drawings, and the page of a source. The case has its own node, whose connection holds the token.
import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Api } from "../api.js";
import { check, follow, journey, press } from "../journey.js";
import { withCluster } from "../nodes.js";

const TOKEN = "a-long-token-for-the-browser-tests";
const YAML = { "content-type": "application/yaml" };

/** `body` gets the node's API. */
async function withConnection(browser, body) {
  const directory = await mkdtemp(join(tmpdir(), "millstream-connections-"));

  try {
    const file = join(directory, "connections.properties");
    await writeFile(file, `shop.secrets=${TOKEN}\n`);

    const onNode = ({ base }) => {
      browser.base = base;
      return body(new Api(base));
    };
    await withCluster(1, onNode, [`millstream.connections.file=${file}`]);
  } finally {
    await rm(directory, { recursive: true });
  }
}

function sendWebhook(api, token) {
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  return api.call("POST", "/hooks/checkout", '{"id":"p1","total":20}', headers);
}

journey("sources_are_linked_from_pipelines_and_topics_until_deleted", async ({ open, browser }) => {
  const source = "{ webhook: { connection: shop, verify: token }, key: value.id, to: payments }";
  const pipeline = "{ from: payments, steps: [{ filter: value.total > 10 }], to: large }";

  await withConnection(browser, async (api) => {
    await api.topic(1, "payments");
    await api.call("PUT", "/api/v1/sources/checkout", source, YAML);
    await api.call("PUT", "/api/v1/pipelines/large-payments", pipeline, YAML);
    await sendWebhook(api, TOKEN);
    await assert.rejects(sendWebhook(api, "wrong"), /: 401 /);

    const page = await open("pipelines");
    await check(page, "sources", page.locator('[data-source="checkout"] [data-state="running"]'));
    await follow(page, "large-payments");
    await check(page, "pipeline-source", page.locator('.steps [data-source="checkout"]'));
    await follow(page, "checkout");
    await check(page, "source", page.locator('[data-stored="1"][data-unverified="1"]'));

    await follow(page, "payments");
    await page.locator("tr[data-id]").first().waitFor();
    await follow(page, "Configuration");
    await press(page, "Delete topic");
    await page.getByRole("dialog").getByText("Source checkout writes webhooks here.").waitFor();
    await press(page.getByRole("dialog"), "Cancel");
    await follow(page, "Usage");
    await follow(page.getByRole("table", { name: "Sources" }), "checkout");

    await press(page, "Delete source");
    await page.getByRole("dialog").getByRole("textbox").fill("checkout");
    await press(page.getByRole("dialog"), "Delete source");
    await page.locator('[data-pipeline="large-payments"]').waitFor();
    await page.locator("[data-source]").waitFor({ state: "detached" });
    assert.deepEqual(JSON.parse(await api.call("GET", "/api/v1/sources")).sources, []);
  });
});
