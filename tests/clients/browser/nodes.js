// A cluster for one case. It runs $MILLSTREAM, or else the release build.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";

const TARGET = process.env.CARGO_TARGET_DIR ?? join(import.meta.dirname, "../../../target");
export const BINARY = process.env.MILLSTREAM || join(TARGET, "release/millstream");

/** Calls `body` with the base URL of node 1, and with functions that kill and start a node. A setting is `KEY=VALUE`. */
export function withCluster(count, body, settings = []) {
  return withNodes(String(count), body, settings);
}

/** One node with ACLs and single sign-on. The password of its super user `admin` is `admin-password`. */
export function withSecuredNode(body) {
  return withNodes("secured", body);
}

async function withNodes(kind, body, settings = []) {
  const child = spawn(join(import.meta.dirname, "../../python"), [join(import.meta.dirname, "nodes.py"), kind, ...settings], { stdio: ["pipe", "pipe", "inherit"] });
  const exited = once(child, "exit");
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const reply = async () => (await lines.next()).value ?? assert.fail("nodes.py ended early");
  const command = (action) => (id) => {
    child.stdin.write(`${action} ${id}\n`);
    return reply();
  };
  try {
    await body({ base: await reply(), kill: command("kill"), start: command("start") });
  } finally {
    child.stdin.end();
    await exited;
  }
  assert.equal(child.exitCode, 0, "a node failed");
}
