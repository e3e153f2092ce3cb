// Flattens a JSON object into its fields. Values stay text.
import { members } from "./text";

/** Deeper objects are one field. */
const DEPTH_MAX = 3;

/** The JSON text of each field by path, such as `to.city`. Empty if the text is not an object. */
export function fieldsOf(text: string): Map<string, string> {
  const fields = new Map<string, string>();
  const visit = (object: Map<string, string>, prefix: string, depth: number) => {
    for (const [name, value] of object) {
      const nested = depth < DEPTH_MAX && value.startsWith("{") ? members(value) : null;
      if (nested === null || nested.size === 0) fields.set(prefix + name, value);
      else visit(nested, `${prefix}${name}.`, depth + 1);
    }
  };
  if (text.startsWith("{")) visit(members(text), "", 1);
  return fields;
}
