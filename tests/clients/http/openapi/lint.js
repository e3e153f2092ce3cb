// Lints the OpenAPI document on standard input with Redocly's strict rules. Prints one line per finding.
// This uses Redocly's library, because its command-line tool reports usage and checks for updates.
import { text } from "node:stream/consumers";
import { createConfig, lintFromString } from "@redocly/openapi-core";

const config = await createConfig({
  extends: ["recommended-strict"],
  rules: {
    "operation-tag-defined": "error",
    "operation-singular-tag": "error",
    "no-invalid-schema-examples": "error",
    "no-invalid-parameter-examples": "error",
    // Each node serves its own document, and does not know the address that clients use.
    "no-empty-servers": "off",
    // Errors are described by the `default` response.
    "operation-4xx-response": "off",
  },
});
// These lead a browser to the web UI.
const ACCEPTED = new Set([
  "operation-2xx-response #/paths/~1/get/responses",
  "operation-2xx-response #/paths/~1ui/get/responses",
  "no-path-trailing-slash #/paths/~1ui~1",
]);

for (const { ruleId, location, message } of await lintFromString({ source: await text(process.stdin), config })) {
  const finding = `${ruleId} ${location[0].pointer}`;
  if (ACCEPTED.has(finding)) continue;
  console.log(`${finding}: ${message}`);
  process.exitCode = 1;
}
