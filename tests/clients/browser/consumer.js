// Members of consumer groups: the command line of $MILLSTREAM, or else of the release build.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { api } from "./fixtures.js";

const TARGET = process.env.CARGO_TARGET_DIR ?? join(import.meta.dirname, "../../../target");
export const BINARY = process.env.MILLSTREAM || join(TARGET, "release/millstream");
const run = promisify(execFile);

async function command(group, topic) {
  const [{ host, port }] = JSON.parse(await api.call("GET", "/api/v1/cluster")).brokers;
  return ["topic", "consume", topic, `--bootstrap=${host}:${port}`, `--group=${group}`, "--format=%p:%o\n"];
}

/** Reads to the end of the topic and commits. Returns `partition:offset` of each message, sorted. */
export async function consume(group, topic) {
  const { stdout } = await run(BINARY, [...(await command(group, topic)), "--exit"]);
  return stdout.split("\n").filter(Boolean).toSorted();
}

/** Keeps a member in the group while `body` runs. */
export async function withConsumer(group, topic, body) {
  const running = run(BINARY, await command(group, topic));
  try {
    await Promise.race([body(), running.then(() => Promise.reject(new Error("the consumer ended early")))]);
  } finally {
    running.child.kill();
    await running;
  }
}
