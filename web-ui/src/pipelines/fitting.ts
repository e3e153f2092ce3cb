// Rewrites a recipe, which is about orders, for the user's topic.
import { fieldTypes, isPlainName, type SampleRecord } from "../editor/fields";

const MEASURE = "total";
/** Sums and groups of these are rarely what a user wants. */
const ID_OR_TIME = /(^|_)(id|at|ts|ms|date|time|timestamp)$/i;
const TABLE_STEP = "  - table: {}\n";
const DEBEZIUM_STEP = "  - table: { format: debezium }\n";

/** A field of the recipe stays if the sample has it, or has nothing to replace it. */
export function fitted(recipe: string, topic: string, sample: SampleRecord[]): string {
  const rowPath = recipe.includes(TABLE_STEP) ? debeziumRowPath(sample) : undefined;
  const types = fieldTypes(sample, rowPath);
  // Other characters could end the YAML value around the name.
  const names = [...types.keys()].filter((name) => /^[\p{L}\p{N}_ ().-]+$/u.test(name));

  const access = (original: string, field: string) => {
    const candidates = names.filter((name) => types.get(name) === (field === MEASURE ? "number" : "string"));
    const chosen = candidates.find((name) => !ID_OR_TIME.test(name)) ?? candidates[0];
    if (types.has(field) || chosen === undefined) return original;

    return isPlainName(chosen) ? `.${chosen}` : `["${chosen}"]`;
  };

  return recipe
    .replace(TABLE_STEP, () => (rowPath === undefined ? tableSteps(sample, names) : DEBEZIUM_STEP))
    .replaceAll(/(?<=value|json\(\))\.(total|country|customer)\b/g, access)
    .replaceAll(/(?<=^ *(?:from|to): ).*/gm, (name) => topicScalar(name.replace(/orders?/, topic)));
}

/** Where the records have their row, if they are change events of Debezium. Those with a `schema` are in `payload`. */
function debeziumRowPath(sample: SampleRecord[]): string[] | undefined {
  const event = [[], ["payload"]].find((path) => {
    const types = fieldTypes(sample, path);
    return types.has("op") && types.has("after");
  });
  return event && [...event, "after"];
}

/** A table rejects records without a key, so those get their id from a field. */
function tableSteps(sample: SampleRecord[], names: string[]): string {
  if (sample.length === 0 || sample.some(({ key }) => key !== null)) return TABLE_STEP;

  const other = names.find((name) => isPlainName(name) && /(^ID|_id|[a-z]Id)$/.test(name));
  const id = names.includes("id") ? "id" : (other ?? "id");
  return `  - key: value.${id}\n${TABLE_STEP}`;
}

function topicScalar(name: string): string {
  return /^[a-z]/i.test(name) && !/^(true|false|null)$/i.test(name) ? name : JSON.stringify(name);
}
