// Uses the generated TypeScript client: client.mjs BASE_URL NEW_TOPIC.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import createClient from "openapi-fetch";
import type { components, paths } from "./schema.js";

const [baseUrl, topic] = process.argv.slice(2);
const client = createClient<paths>({ baseUrl });
const path = { topic };

const created = await client.POST("/api/v1/topics", { body: { name: topic, partitions: 2 } });
assert.equal(created.data?.partitions, 2);

const records: components["schemas"]["NewRecord"][] = [{ key: "k", value: { n: 1 } }, { key: "k", value: null }];
const written = await client.POST("/api/v1/topics/{topic}/records", { params: { path }, body: { records } });
assert.deepEqual(written.data?.offsets.map(({ offset }) => offset), [0, 1]);

const read = await client.GET("/api/v1/topics/{topic}/records", { params: { path, query: { from: "earliest" } } });
assert.deepEqual(read.data?.records.map(({ value }) => value), [{ n: 1 }, null]);

const found = await client.GET("/api/v1/topics/{topic}/search", { params: { path, query: { filter: "value.n == 1" } } });
assert.deepEqual(found.data?.records.map(({ offset }) => offset), [0]);

const member = { path: { group: topic, name: "worker-1" } };
const polled = await client.POST("/api/v1/groups/{group}/consumers/{name}/poll", { params: member, body: { topics: [topic], wait: 30000 } });
assert.equal(polled.data?.records.length, 2);
const committed = await client.POST("/api/v1/groups/{group}/consumers/{name}/commit", { params: member, body: { offsets: polled.data.offsets } });
assert.ok(committed.data?.offsets.some(({ offset }) => offset === 2));
await client.DELETE("/api/v1/groups/{group}/consumers/{name}", { params: member });

const asBytes = { headers: { "content-type": "application/octet-stream" }, bodySerializer: (body: unknown): unknown => body };
const rows = await readFile("rows.csv.gz");
const loaded = await client.POST("/api/v1/topics/{topic}/ingest", { params: { path, query: { format: "csv", key: "id" } }, body: rows, ...asBytes });
assert.equal(loaded.data?.written, 1);
const latest = await client.GET("/api/v1/topics/{topic}/latest", { params: { path, query: { key: "c" } } });
assert.deepEqual(latest.data?.value, { id: "c", city: "Oslo" });

const uploaded = await client.POST("/api/v1/modules", { body: await readFile("module.wasm"), ...asBytes });
console.log(uploaded.data?.sha256);

// @ts-expect-error The types must reject what the node rejects.
const rejected = await client.POST("/api/v1/topics", { body: { name: topic, partitions: "two" } });
assert.equal(rejected.response.status, 400);

await client.DELETE("/api/v1/topics/{topic}", { params: { path } });
const deleted = await client.GET("/api/v1/topics/{topic}", { params: { path } });
assert.equal(deleted.error?.code, "unknown_topic_or_partition");
