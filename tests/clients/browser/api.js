// An HTTP API client for test setup and checks. Bodies are passed as text, so numbers keep their digits.
import { readFileSync } from "node:fs";
import { join } from "node:path";

const JSON_TYPE = { "content-type": "application/json" };
const PLUGINS = join(import.meta.dirname, "../../../target/plugins");

export class Api {
  constructor(base) {
    this.base = base;
  }

  async call(method, path, body, headers = JSON_TYPE) {
    const response = await fetch(`${this.base}${path}`, { method, headers: body === undefined ? {} : headers, body });
    const text = await response.text();
    // 207 means that only some of the records were written.
    if (!response.ok || response.status === 207) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return text;
  }

  /** Creates a topic. It accepts and keeps records with any timestamp. */
  async topic(partitions = 1, name = `browser-${crypto.randomUUID().slice(0, 8)}`) {
    const configs = { "retention.ms": "-1", "message.timestamp.after.max.ms": "9223372036854775807" };
    await this.call("POST", "/api/v1/topics", JSON.stringify({ name, partitions, configs }));
    return name;
  }

  /** Each record is JSON text in the format of the produce route. */
  async write(topic, ...records) {
    return this.call("POST", `/api/v1/topics/${topic}/records`, `{"records":[${records.join(",")}]}`);
  }

  /** Deploys delay-statistics with one-minute windows, and returns the processor. */
  async deploy(input, overrides = {}) {
    const name = `statistics-${crypto.randomUUID().slice(0, 8)}`;
    const { sha256 } = await this.upload("delay-statistics");
    const window = { type: "tumbling", size_ms: 60_000, grace_ms: 0 };
    const spec = { module: sha256, input, from: "earliest", output: `${name}-out`, window, emit: "update", ...overrides };
    return JSON.parse(await this.call("PUT", `/api/v1/processors/${name}`, JSON.stringify(spec)));
  }

  async upload(name) {
    const bytes = readFileSync(component(name));
    return JSON.parse(await this.call("POST", "/api/v1/modules", bytes, { "content-type": "application/wasm" }));
  }
}

export function component(name) {
  return join(PLUGINS, `${name}.wasm`);
}
