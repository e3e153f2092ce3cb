// Opens a page of the web UI and waits until it shows each text: page.mjs BASE_URL PATH TEXT...
import { Browser } from "../clients/browser/browser.js";

const WAIT_MS_MAX = 120_000;

const [base, path, ...texts] = process.argv.slice(2);
const browser = await Browser.open(base);
try {
  const page = await browser.page(path);
  await Promise.all(texts.map((text) => page.getByText(text).first().waitFor({ timeout: WAIT_MS_MAX })));
  const findings = browser.findings();
  if (findings.length > 0) throw new Error(findings.join("\n"));
} finally {
  await browser.close();
}
