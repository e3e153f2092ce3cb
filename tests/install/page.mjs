// Opens a page of the web UI and waits until it shows each text: page.mjs BASE_URL PATH TEXT...
// A user and a password in the URL are entered into the login page.
import { Browser } from "../clients/browser/browser.js";

const WAIT_MS_MAX = 120_000;

const [base, path, ...texts] = process.argv.slice(2);
const { origin, username, password } = new URL(base);
const browser = await Browser.open(origin);
try {
  const page = await browser.page(path);
  if (username !== "") {
    await page.getByLabel("User name").fill(username);
    await page.getByLabel("Password", { exact: true }).fill(password);
    await page.getByRole("button", { name: "Log in" }).click();
  }
  await Promise.all(texts.map((text) => page.getByText(text).first().waitFor({ timeout: WAIT_MS_MAX })));
  const findings = browser.findings();
  if (findings.length > 0) throw new Error(findings.join("\n"));
} finally {
  await browser.close();
}
