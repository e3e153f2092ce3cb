// Headless Chromium. Records page errors, Content Security Policy violations and requests outside the base URL.
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { chromium } from "playwright-core";

/** The timeout of every wait. It is long enough that only a hang reaches it. */
export const WAIT_MS = 30_000;
const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const FLAGS = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--disable-dev-shm-usage",
];

export class Browser {
  static async open(base) {
    const directory = mkdtempSync(join(tmpdir(), "millstream-browser-"));
    const context = await chromium.launchPersistentContext(directory, {
      executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
      headless: true,
      // The sandbox needs namespaces that are unavailable to root in a container.
      chromiumSandbox: process.getuid?.() !== 0,
      args: FLAGS,
      viewport: { width: 1400, height: 900 },
      timezoneId: "Europe/Berlin",
      reducedMotion: "reduce",
    });
    context.setDefaultTimeout(WAIT_MS);
    return new Browser(base, directory, context);
  }

  constructor(base, directory, context) {
    this.base = base;
    this.directory = directory;
    this.context = context;
    this.found = [];
    context.on("request", (request) => {
      const url = request.url();
      if (!url.startsWith(`${this.base}/`) && !url.startsWith("data:") && !url.startsWith("blob:")) {
        this.found.push(`request outside ${this.base}: ${url}`);
      }
    });
  }

  /** Opens a path below /ui/. */
  async page(path, viewport) {
    const page = await this.context.newPage();
    if (viewport !== undefined) await page.setViewportSize(viewport);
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
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Runs axe and returns one line per violation. */
export async function accessibilityViolations(page) {
  // The Content Security Policy would block a script element.
  await page.evaluate(AXE);
  const { violations } = await page.evaluate(() =>
    window.axe.run(document, { resultTypes: ["violations"], runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"] }),
  );
  return violations.map(({ id, help, nodes }) => `${id}: ${help}: ${nodes.map(({ html }) => html.slice(0, 160)).join(" | ")}`);
}
