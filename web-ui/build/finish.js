// Post-processes a build: finish.js DIRECTORY. Checks index.html and the size of the first load, and writes the .gz files
// that the gateway serves to clients that accept gzip.
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
// The output of node:zlib depends on the Node.js version and the CPU. fflate gives the same bytes everywhere.
import { gzipSync } from "fflate";

const FIRST_LOAD_BYTES_MAX = 180 * 1024;
/** The gateway replaces this exact text. */
const BASE = '<base href="/ui/">';
const dist = process.argv[2];
const page = readFileSync(join(dist, "index.html"), "utf8");

if (/<script(?![^>]*\ssrc=)|<style|\sstyle=/.test(page)) {
  throw new Error("index.html has an inline script or style, which the Content Security Policy forbids");
}
if (!page.includes(BASE) || /\s(src|href)="(?!\.\/)/.test(page.replace(BASE, ""))) {
  throw new Error(`index.html must contain ${BASE} and otherwise only relative URLs`);
}
let firstLoad = 0;
for (const name of readdirSync(dist, { recursive: true })) {
  const file = join(dist, name);
  if (!statSync(file).isFile() || !/\.(html|js|css|svg)$/.test(name)) continue;
  const plain = readFileSync(file);
  const small = gzipSync(plain, { level: 9, mtime: 0 });
  // The gateway rewrites index.html for each request, so it cannot use a compressed copy.
  if (name !== "index.html" && small.length < plain.length) writeFileSync(`${file}.gz`, small);
  if (name === "index.html" || page.includes(name.replaceAll("\\", "/"))) firstLoad += Math.min(small.length, plain.length);
}
const kib = (firstLoad / 1024).toFixed(1);
if (firstLoad > FIRST_LOAD_BYTES_MAX) {
  throw new Error(`a first visit loads ${kib} KiB compressed; the budget is ${FIRST_LOAD_BYTES_MAX / 1024} KiB`);
}
console.log(`first load: ${kib} KiB compressed`);
