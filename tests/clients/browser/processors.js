// Shared by the cases of the processor pages.
import { api } from "./fixtures.js";
import { press } from "./journey.js";

export const unique = (prefix) => `${prefix}-${crypto.randomUUID().slice(0, 8)}`;
export const processor = async (name) => JSON.parse(await api.call("GET", `/api/v1/processors/${name}`));
export const remove = (name) => api.call("DELETE", `/api/v1/processors/${name}`);

export async function deploy(name, spec) {
  const body = JSON.stringify({ from: "earliest", output: `${name}-out`, ...spec });
  return JSON.parse(await api.call("PUT", `/api/v1/processors/${name}`, body));
}

/** Fills the dialog's controls by label, in order. It unfolds "More settings" for a control in there. */
export async function fill(page, values) {
  for (const [label, value] of Object.entries(values)) {
    const control = page.getByRole("dialog").getByLabel(label, { exact: true });
    if (await control.evaluate((element) => element.closest("details")?.open === false)) await page.getByText("More settings").click();
    if (await control.evaluate(({ localName }) => localName === "select")) await control.selectOption(value);
    else await control.fill(value);
  }
}

export async function save(page, button) {
  await press(page.getByRole("dialog"), button);
  await page.locator("dialog").waitFor({ state: "detached" });
}
