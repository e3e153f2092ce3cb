// Journeys: cases that run on a phone and on a laptop, and check the layout and accessibility of what they reach.
// Set SCREENSHOTS to a directory to save a light and a dark image of each checked state.
import assert from "node:assert/strict";
import { join } from "node:path";
import { accessibilityViolations } from "./browser.js";
import { test } from "./fixtures.js";

const PHONE = { width: 390, height: 800 };
const LAPTOP = { width: 1280, height: 900 };
export const VIEWPORTS = [PHONE, LAPTOP];

/** Adds a case for each width. The phone has the dark theme, so that two runs cover both widths and both themes. */
export function journey(name, body) {
  for (const viewport of VIEWPORTS) {
    const isPhone = viewport === PHONE;
    test(`${name}_at_${viewport.width}`, (browser) => {
      const open = (path) => browser.page(path, viewport, isPhone ? "dark" : "light");
      return body({ open, isPhone, browser });
    });
  }
}

export const follow = (scope, name) => scope.getByRole("link", { name, exact: true }).first().click();
export const press = (scope, name) => scope.getByRole("button", { name, exact: true }).first().click();

/** Waits for the locator `ready`, then checks the layout and runs axe. */
export async function check(page, name, ready) {
  await checkLayout(page, name, ready);
  assert.deepEqual({ [name]: await accessibilityViolations(page) }, { [name]: [] });
}

export async function checkLayout(page, name, ready) {
  await ready.first().waitFor();
  if (process.env.SCREENSHOTS) await saveImages(page, name);
  assert.deepEqual({ [name]: await page.evaluate(layoutFaults) }, { [name]: [] });
}

async function saveImages(page, name) {
  const isDark = await page.evaluate(() => matchMedia("(prefers-color-scheme: dark)").matches);
  for (const colorScheme of isDark ? ["light", "dark"] : ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}-${page.viewportSize().width}-${colorScheme}.png`) });
  }
}

/** Runs in the browser. Lists sideways scrolling, cut-off headers and times, and panels outside the screen. */
function layoutFaults() {
  const faults = [];
  const mustFit =
    "html, dialog, aside, [role=grid], [role=rowgroup], [role=columnheader], [role=gridcell]:nth-child(3), th, :has(> .rows)";
  for (const element of document.querySelectorAll(mustFit)) {
    // Text for screen readers is clipped on purpose.
    if ((element.closest("thead") ?? element).clientWidth <= 1 || element.clientWidth <= 1) continue;
    const range = document.createRange();
    range.selectNodeContents(element);
    // scrollWidth misses text that overflows only into the padding, where it is already cut off.
    const { paddingLeft, paddingRight, textOverflow } = getComputedStyle(element);
    const space = element.getBoundingClientRect().width - parseFloat(paddingLeft) - parseFloat(paddingRight);
    const hasEllipsis = textOverflow === "ellipsis" && space > 0 && range.getBoundingClientRect().width > space;
    if (hasEllipsis || element.scrollWidth > element.clientWidth) {
      faults.push(`too wide: ${element.localName} ${element.textContent.trim().slice(0, 40)}`);
    }
  }
  for (const element of document.querySelectorAll("aside h2, dialog")) {
    const { top, bottom } = element.getBoundingClientRect();
    if (top < 0 || bottom > window.innerHeight) faults.push(`off screen: ${element.textContent.slice(0, 40)}`);
  }
  return faults;
}
