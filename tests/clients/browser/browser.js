// Headless Chromium. Records page errors, Content Security Policy violations and requests outside the base URL.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { chromium } from "playwright-core";

/** The timeout of every wait. It is long enough that only a hang reaches it. */
export const WAIT_MS = 30_000;
const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const AXE_RUNS_MAX = 3;
/** Unlike `localhost`, this name is no secure context, so pages lack APIs such as Web Locks. nodes.py allows it. */
const PLAIN_HOST = "millstream.test";
const FLAGS = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--disable-dev-shm-usage",
  `--host-resolver-rules=MAP ${PLAIN_HOST} 127.0.0.1`,
];

export const withPlainHost = (base) => `http://${PLAIN_HOST}:${new URL(base).port}`;

export function launch() {
  return chromium.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    headless: true,
    // The sandbox needs namespaces that are unavailable to root in a container.
    chromiumSandbox: process.getuid?.() !== 0,
    args: FLAGS,
  });
}

/** A profile with its own cache and storage. */
export class Browser {
  /** Starts a Chromium of its own, unless it gets one from `launch`. */
  static async open(base, shared) {
    const instance = shared ?? (await launch());
    const context = await instance.newContext({
      viewport: { width: 1400, height: 900 },
      timezoneId: "Europe/Berlin",
      reducedMotion: "reduce",
      // A test's authority is not in the system's trust store.
      ignoreHTTPSErrors: true,
    });
    context.setDefaultTimeout(WAIT_MS);
    return new Browser(base, context, shared === undefined ? instance : null);
  }

  constructor(base, context, ownInstance) {
    this.base = base;
    this.ownInstance = ownInstance;
    /** The paths of all API requests so far. */
    this.requests = [];
    this.context = context;
    this.found = [];
    context.on("request", (request) => {
      const url = request.url();
      if (url.startsWith(`${this.base}/api/`)) this.requests.push(new URL(url).pathname);
      if (!url.startsWith(`${this.base}/`) && !url.startsWith("data:") && !url.startsWith("blob:")) {
        this.found.push(`request outside ${this.base}: ${url}`);
      }
    });
  }

  /** Opens a path below /ui/. */
  async page(path, viewport, colorScheme) {
    const page = await this.context.newPage();
    if (viewport !== undefined) await page.setViewportSize(viewport);
    if (colorScheme !== undefined) await page.emulateMedia({ colorScheme });
    page.on("pageerror", (error) => this.found.push(`page error: ${error.message}`));
    await page.exposeBinding("reportViolation", (_, text) => this.found.push(`policy violation: ${text}`));
    await page.addInitScript(() => {
      document.addEventListener("securitypolicyviolation", (event) => {
        window.reportViolation(`${event.violatedDirective} ${event.blockedURI} ${event.sourceFile ?? ""}`);
      });
    });
    await page.goto(`${this.base}/ui/${path}`);
    return page;
  }

  /** The problems recorded since the last call. */
  findings() {
    return this.found.splice(0);
  }

  async close() {
    await this.context.close();
    await this.ownInstance?.close();
  }
}

/** Runs axe and returns one line per violation. */
export async function accessibilityViolations(page) {
  // A refresh can move elements while axe measures them. A real violation is found every time.
  for (let run = 1; ; run += 1) {
    const violations = await runAxe(page);
    if (violations.length === 0 || run === AXE_RUNS_MAX) return violations;
  }
}

async function runAxe(page) {
  // The Content Security Policy would block a script element.
  if (await page.evaluate(() => window.axe === undefined)) await page.evaluate(AXE);
  const { violations } = await page.evaluate(() =>
    window.axe.run(document, { resultTypes: ["violations"], runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"] }),
  );
  return violations.map(({ id, help, nodes }) => `${id}: ${help}: ${nodes.map(({ html }) => html.slice(0, 160)).join(" | ")}`);
}
