// Finds the name that a whole pipeline file gives its pipeline.

const YAML_NAME = /^pipelines: *(?:#.*)?\n(?: *(?:#.*)?\n)* +["']?([\w-]+)["']? *:/m;
const JSON_NAME = /^\s*\{.*?"pipelines"\s*:\s*\{\s*"([\w-]+)"\s*:/s;

/** The first name under `pipelines`. The text of a single pipeline has none. */
export function nameInFile(text: string): string | undefined {
  return (YAML_NAME.exec(text) ?? JSON_NAME.exec(text))?.[1];
}
