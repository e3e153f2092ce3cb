// Files of plain data: the import, and the way from there to a chart.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import { withPlainHost } from "../browser.js";
import { api, base, INT64_MAX, test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { choose, download, range, storedRecords } from "../messages.js";
import { BINARY, withCluster } from "../nodes.js";
import { fill, save, unique } from "../processors.js";

const DAY_MS = 86_400_000;
const run = promisify(execFile);
const textOf = (base64) => Buffer.from(base64, "base64").toString();

/** Readers see a transaction a moment after its response. */
async function importedRecords(topic, format = "base64") {
  return JSON.parse(await api.call("GET", `/api/v1/topics/${topic}/records?key_format=${format}&value_format=${format}&wait=30000`)).records;
}

function chooseFile(page, name, content) {
  // Windows gives CSV files this type.
  return page.getByLabel("Choose a file").setInputFiles({ name, mimeType: "application/vnd.ms-excel", buffer: Buffer.from(content) });
}

async function dropFile(page, name, text, copies = 1) {
  const dataTransfer = await page.evaluateHandle(
    (file) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([file.text.repeat(file.copies)], file.name));
      return transfer;
    },
    { name, text, copies },
  );
  await page.dispatchEvent("body", "drop", { dataTransfer });
}

async function importAll(page, messages) {
  await press(page, `Import ${messages}`);
  await page.getByText(`Import complete: ${messages} written`).waitFor();
}

test("an_import_gives_the_same_records_as_the_command_line_and_curl", async (browser) => {
  const values = [
    `{"at":"2021-03-02T08:00:00Z","shop":"Köln","zip":"01234","total":0.10,"id":${INT64_MAX},"paid":true,"note":"a, \\"b\\"\\nc"}`,
    '{"at":"2021-03-01T08:00:00Z","shop":"York","zip":"50667","total":19.99,"id":2,"paid":false,"note":null}',
  ];
  const csv = [
    "at,shop,zip,total,id,paid,note",
    `2021-03-02T08:00:00Z,Köln,01234,0.10,${INT64_MAX},true,"a, ""b""\nc"`,
    "2021-03-01T08:00:00Z,York,50667,19.99,2,FALSE,",
  ].join("\r\n");
  const files = [
    ["sales.csv", "text/csv", csv],
    ["sales.json", "application/json", `[${values.join(",\n")}]`],
    ["sales.jsonl", "application/jsonl", values.join("\n")],
    ["sales.csv.gz", "text/csv", gzipSync(csv)],
  ];
  const expected = values.toReversed().map((value) => [JSON.parse(value).shop, Date.parse(JSON.parse(value).at), value, []]);

  const [{ host, port }] = JSON.parse(await api.call("GET", "/api/v1/cluster")).brokers;
  const env = { ...process.env, MILLSTREAM_URL: base, MILLSTREAM_BOOTSTRAP: `${host}:${port}` };
  const page = await browser.page("topics?dialog=import");
  const directory = mkdtempSync(join(tmpdir(), "millstream-import-"));

  try {
    for (const [name, type, content] of files) {
      const path = join(directory, name);
      writeFileSync(path, content);
      const topics = { command: unique("loaded"), curl: await api.topic(), browser: unique("imported") };

      await run(BINARY, ["topic", "load", topics.command, path, "--key", "shop", "--time", "at", "--sort"], { env });

      const url = `${base}/api/v1/topics/${topics.curl}/ingest?key=shop&time=at&sort=true`;
      await run("curl", ["--fail", "-H", `content-type: ${type}`, "--data-binary", `@${path}`, url]);

      await page.getByLabel("Choose a file").setInputFiles(path);
      await fill(page, { Key: "shop", Time: "at", Topic: topics.browser });
      await importAll(page, "2 messages");

      for (const [way, topic] of Object.entries(topics)) {
        const records = (await importedRecords(topic)).map(({ key, timestamp, value, headers }) => [textOf(key), timestamp, textOf(value), headers]);
        assert.deepEqual({ name, way, records }, { name, way, records: expected });
      }
    }
  } finally {
    rmSync(directory, { recursive: true });
  }
});

journey("an_import_that_is_refused_is_corrected_in_its_dialog", async ({ open, isPhone }) => {
  const topic = await api.topic();
  const page = await open(`topics/${topic}/messages`);
  await press(page, "Import");
  await checkLayout(page, "import-empty", page.getByText("Drop a CSV"));
  const refusal = page.getByRole("dialog").getByRole("alert");

  await chooseFile(page, "sales.csv", "day;zip;total\n01/02/2021;50667;1.234\n02/02/2021;10115;2.500;surplus\n03/02/2021;80331;3.125\n");
  await checkLayout(page, "import-refused", refusal);
  await page.getByLabel("Skip bad rows").check();
  await fill(page, { "Decimal mark": ".", "Type of zip": "text", Time: "day" });
  await refusal.getByText("time_format").waitFor();
  assert.ok(await page.getByRole("dialog").getByRole("button", { name: "Import", exact: true }).isDisabled());

  await fill(page, { "Time format": "%d/%m/%Y" });
  await check(page, "import-preview", page.locator('[data-import="current"]').getByText(/1 bad row is skipped\.\s*Line 3: /));
  assert.deepEqual(await storedRecords(topic), []);
  await importAll(page, "2 messages");
  await press(page, "Show messages");

  await page.locator('[data-id="0:1"]').getByText("2021-02-03").waitFor();
  if (isPhone) await press(page, "Options");
  await press(page, "Download");
  await choose(page, "Plain values");
  await choose(page, "JSON array");
  await checkLayout(page, "download-values", page.getByLabel("Add the key"));
  assert.deepEqual(JSON.parse(await download(page)), [
    { day: "01/02/2021", zip: "50667", total: 1.234 },
    { day: "03/02/2021", zip: "80331", total: 3.125 },
  ]);
});

test("an_import_whose_answer_is_lost_is_repeated_without_duplicates", async (browser) => {
  const topic = unique("log");
  const page = await browser.page("topics?dialog=import");
  await page.getByText("Drop a CSV").waitFor();
  await dropFile(page, "large file.csv", "x", 64 * 1024 * 1024 + 1);
  await page.getByText("millstream topic load large-file './large file.csv'").waitFor();
  assert.ok(!browser.requests.some((path) => path.endsWith("/ingest")));

  await chooseFile(page, `${topic}.log`, "started\nstopped\n");
  await page.locator('[data-import="current"]').waitFor();
  await page.evaluate(() => {
    const { fetch } = window;
    window.fetch = async (request) => {
      const response = await fetch(request);
      if (!request.url.includes("/ingest")) return response;

      window.fetch = fetch;
      throw new TypeError("connection lost");
    };
  });
  await press(page, "Import 2 messages");
  await page.getByText("connection lost").waitFor();
  assert.equal((await importedRecords(topic)).length, 2);

  await importAll(page, "2 messages");
  const { records } = JSON.parse(await api.call("GET", `/api/v1/topics/${topic}/records?value_format=text&isolation_level=read_uncommitted`));
  assert.deepEqual(records.map(({ value }) => value), ["started", "stopped"]);
});

test("an_import_is_encoded_by_the_schema_of_its_topic", async (browser) => {
  const topic = await api.topic();
  const schema = JSON.stringify({ type: "record", name: "Place", fields: [{ name: "zip", type: "string" }] });
  await api.call("POST", `/subjects/${topic}-value/versions`, JSON.stringify({ schema }));

  const page = await browser.page(`topics/${topic}/messages?dialog=import`);
  await chooseFile(page, "places.csv", "zip\n50667\n");
  await importAll(page, "1 message");

  const [record] = await importedRecords(topic, "schema");
  assert.deepEqual([record.value, record.value_schema.subject], [{ zip: "50667" }, `${topic}-value`]);
});

test("an_import_on_a_new_node_leads_to_complete_daily_totals", (browser) =>
  withCluster(1, async (node) => {
    const dateOf = (day) => new Date(Date.UTC(2012, 0) + day * DAY_MS).toISOString().slice(0, 10);
    const days = range(1460, 0);
    const rows = days.flatMap((day) => [`${dateOf(day)},York,${day}`, `${dateOf(day)},Hull,7`, `${dateOf(day)},York,0.5`]);

    browser.base = withPlainHost(node.base);
    const page = await browser.page("");
    await page.getByRole("link", { name: "Import a file" }).waitFor();
    await dropFile(page, "sales.csv", ["date,shop,net total", ...rows].join("\n"));
    await fill(page, { Key: "shop", Time: "date" });
    await checkLayout(page, "import-unsorted", page.getByText("not in time order"));
    await importAll(page, "4,383 messages");

    await follow(page, "Chart daily totals");
    await press(page, "Review the plan");
    await save(page, "Apply");
    await checkLayout(page, "daily-waiting", page.locator('[data-results][data-windows="2920"]'));
    await press(page.locator("[data-step]"), "Close windows");
    await save(page, "Close windows");

    await page.locator('[data-results][data-windows="2922"]').waitFor();
    await checkLayout(page, "daily-totals", page.getByRole("img", { name: "net total by window" }).getByText("1,460.5"));

    const [file] = await Promise.all([page.waitForEvent("download"), follow(page, "Download as CSV")]);
    const lines = readFileSync(await file.path(), "utf8").trim().split(/\r?\n/);
    const [header, ...results] = lines.map((line) => line.replaceAll('"', "").split(","));
    const york = results.filter((cells) => cells.includes("York")).map((cells) => ["day", "net total"].map((name) => cells[header.indexOf(name)]));
    assert.deepEqual(york, days.map((day) => [dateOf(day), `${day}.5`]).reverse());

    const late = { date: dateOf(0), shop: "York", "net total": 1 };
    assert.ok((await fetch(`${node.base}/api/v1/topics/sales/ingest?key=shop&time=date`, { method: "POST", body: JSON.stringify(late) })).ok);
    await page.getByRole("button", { name: "Close windows" }).first().click();
    await press(page.getByRole("dialog"), "Close windows");
    await checkLayout(page, "daily-incomplete", page.getByRole("dialog").getByText("may lack records: 1 late"));
    await page.close();
  }));
