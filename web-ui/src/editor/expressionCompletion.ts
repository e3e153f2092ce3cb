// Suggests the variables and functions of an expression.
import type { Completion, CompletionResult } from "@codemirror/autocomplete";
import { AGGREGATES, FUNCTIONS, METHODS, type Signatures, VARIABLES } from "./expressionNames";
import { fieldTypes, type SampleRecord, variableOf } from "./fields";
import type { YamlPath } from "./outline";

/** Names with dots between them, such as `value.?to.ci` or `math.`. It begins with a dot after a bracket or a quote. */
const CHAIN = /[\w.]*(?:(?<=\.)\?[\w.]*)*$/;
const TYPES_OF_VARIABLES: Record<string, string> = {
  key: "string",
  value_text: "string",
  topic: "string",
  timestamp: "time",
  "window.start": "time",
  "window.end": "time",
};
const ALL_METHODS: Signatures = Object.assign({}, ...Object.values(METHODS));

export interface ExpressionPlace {
  path: YamlPath;
  /** The YAML value up to the cursor. */
  text: string;
  pos: number;
  /** Whether the user has asked for suggestions. */
  explicit: boolean;
  /** Those that reach the step. */
  records: SampleRecord[];
}

export function completeExpression({ path, text, pos, explicit, records }: ExpressionPlace): CompletionResult | null {
  const chain = CHAIN.exec(text.slice(text.lastIndexOf("\n") + 1))?.[0] ?? "";
  if (isInQuotes(text) || /^\d/.test(chain) || (chain === "" && !explicit)) return null;

  const names = chain.replaceAll("?", "").split(".");
  const word = names.pop() ?? "";
  const from = pos - word.length;
  if (names.length === 0) return { from, options: firstNames(path) };

  const receiver = names.join(".");
  if (receiver === "window") return { from, options: [{ label: "start" }, { label: "end" }] };

  const members = Object.entries(FUNCTIONS).filter(([name]) => name.startsWith(`${receiver}.`));
  if (members.length > 0) return { from: from - receiver.length - 1, options: callsOf(Object.fromEntries(members)) };

  // Enter accepts a suggestion, so a name that may be an unknown field gets no functions unasked.
  const type = TYPES_OF_VARIABLES[receiver] ?? typeAt(names, records);
  if (type === undefined) return explicit || receiver === "" ? { from, options: callsOf(ALL_METHODS) } : null;

  return { from, options: callsOf({ ...METHODS[type], ...(chain.includes("?") && METHODS.optional) }) };
}

function firstNames(path: YamlPath): Completion[] {
  const variables = Object.entries(VARIABLES).map(([label, detail]) => ({ label, detail, boost: label === "value" ? 2 : 1 }));
  const isAggregated = path[2] === "aggregate" && path[3] === "fields";

  return [...(isAggregated ? callsOf(AGGREGATES, 3) : []), ...variables, ...callsOf(FUNCTIONS)];
}

/** By default, functions come after fields and variables. */
function callsOf(signatures: Signatures, boost = -1): Completion[] {
  return Object.entries(signatures).map(([label, detail]) => ({ label, detail, boost }));
}

function typeAt([variable = "", ...fields]: string[], records: SampleRecord[]): string | undefined {
  const values = variableOf(records, variable);
  const field = fields.pop();

  if (field === undefined) return fieldTypes(values).size > 0 ? "object" : undefined;
  return fieldTypes(values, fields).get(field);
}

/** A quote at the start belongs to YAML. */
function isInQuotes(text: string): boolean {
  const quotes = text.slice(1).match(/"/g) ?? [];
  return quotes.length % 2 === 1;
}
