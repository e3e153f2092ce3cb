// The text of a new pipeline that has a module as its step.
import { kindOf } from "./kinds";
import type { Module } from "./queries";

/** A pipeline's join takes no module, so a joiner runs only as a processor. */
export function canBeStep(module: Module): boolean {
  const kind = kindOf(module);
  return kind === "transform" || kind === "aggregate";
}

export function pipelineText(module: Module): string {
  const required = module.parameters.filter((parameter) => parameter.required && (parameter.default ?? null) === null);
  const config = required.map(({ name, doc }) => `        ${JSON.stringify(name)}: "" # ${oneLine(doc)}`);
  const head = kindOf(module) === "aggregate" ? ["  - aggregate:", "      window: { type: tumbling, size: 1m }"] : ["  - wasm:"];

  return [
    "# Replace the topics with your own.",
    "from: orders",
    "steps:",
    ...head,
    `      # ${oneLine(`${module.name} ${module.version}`)}`,
    `      module: "${module.sha256}"`,
    ...(config.length > 0 ? ["      config:", ...config] : []),
    "to: results",
    "",
  ].join("\n");
}

/** A line break would end the comment. */
function oneLine(text: string): string {
  return text.replaceAll(/[\s\p{Cc}]+/gu, " ");
}
