// The text of a new pipeline that has a module as its step.
import { kindOf } from "./kinds";
import type { Module } from "./queries";

export function pipelineText(module: Module): string {
  const required = module.parameters.filter((parameter) => parameter.required && (parameter.default ?? null) === null);
  const config = required.map(({ name, doc }) => `        ${JSON.stringify(name)}: "" # ${oneLine(doc)}`);

  return [
    "# Replace the topics with your own.",
    "from: orders",
    "steps:",
    ...stepHead(module),
    `      # ${oneLine(`${module.name} ${module.version}`)}`,
    `      module: "${module.sha256}"`,
    ...(config.length > 0 ? ["      config:", ...config] : []),
    "to: results",
    "",
  ].join("\n");
}

function stepHead(module: Module): string[] {
  switch (kindOf(module)) {
    case "aggregate":
      return ["  - aggregate:", "      window: { type: tumbling, size: 1m }"];
    case "join":
      return ["  - join:", "      topic: customers"];
    default:
      return ["  - wasm:"];
  }
}

/** A line break would end the comment. */
function oneLine(text: string): string {
  return text.replaceAll(/[\s\p{Cc}]+/gu, " ");
}
