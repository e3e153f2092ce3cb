// Runs the browser cases against a node: suite.js BASE_URL [NAME-FILTER…]. The last line is `N passed, M failed`.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { Browser, launch, WAIT_MS } from "./browser.js";
import { base, cases } from "./fixtures.js";

const wanted = process.argv.slice(3);
for (const file of readdirSync(new URL("cases", import.meta.url)).sort()) await import(`./cases/${file}`);

async function run([name, body], browser) {
  // Catches a case that hangs outside a wait with its own timeout.
  let timer;
  const limit = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error("the case timed out")), WAIT_MS * 8);
  });
  const started = performance.now();
  try {
    await Promise.race([body(browser), limit]);
    assert.deepEqual(browser.findings(), []);
    console.log(`ok   ${name} (${((performance.now() - started) / 1000).toFixed(1)} s)`);
    return true;
  } catch (error) {
    console.log(`FAIL ${name}\n${error.stack}`);
    for (const finding of browser.findings()) console.log(`     ${finding}`);
    if (process.env.SCREENSHOTS) {
      await browser.context.pages().at(-1)?.screenshot({ path: `${process.env.SCREENSHOTS}/failed-${name}.png` });
    }
    return false;
  } finally {
    clearTimeout(timer);
  }
}

const instance = await launch();
let passed = 0;
let failed = 0;
for (const one of cases) {
  if (wanted.length > 0 && !wanted.some((part) => one[0].includes(part))) continue;
  const browser = await Browser.open(base, instance);
  if (await run(one, browser)) passed += 1;
  else failed += 1;
  await browser.close();
}
await instance.close();
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 && passed > 0 ? 0 : 1);
