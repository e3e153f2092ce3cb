// Turns the document's JSON schemas into type names, field lists and example values.
import { element, markdown } from "./markup.js";

const EXAMPLE_DEPTH_MAX = 6;
// For fields whose schema has no example and whose type suggests nothing useful.
const FIELD_EXAMPLES = { value: { greeting: "hello" }, from: "earliest", size_ms: 60000 };

const variants = (schema) => (schema.oneOf ?? schema.anyOf ?? []).filter(({ type }) => type !== "null");

export class Schemas {
  constructor(named) {
    this.named = named;
  }

  /** Follows references, unwraps "X or null" and merges `allOf`. */
  resolve(schema = {}) {
    if (schema.$ref) return { ...this.resolve(this.named[schema.$ref.split("/").pop()]), ...schema, $ref: undefined };
    if (variants(schema).length === 1) return this.resolve(variants(schema)[0]);
    if (!schema.allOf) return schema;
    const parts = schema.allOf.map((part) => this.resolve(part));
    const properties = Object.assign({}, ...parts.map((part) => part.properties));
    return { type: "object", properties, required: parts.flatMap((part) => part.required ?? []) };
  }

  typeName(schema = {}) {
    const alternatives = schema.oneOf ?? schema.anyOf;
    if (alternatives) return alternatives.map((variant) => this.typeName(variant)).join(" | ");
    const { enum: values, type = "any", items } = this.resolve(schema);
    if (values) return values.map((value) => JSON.stringify(value)).join(" | ");
    if (schema.$ref) return schema.$ref.split("/").pop();
    return [type].flat().map((name) => (name === "array" ? `${this.typeName(items)}[]` : name)).join(" | ");
  }

  /** A value with the required fields only, so that the node's defaults apply to the others. */
  example(given, field = "", depth = 0) {
    const schema = this.resolve(given);
    const stated = schema.example ?? schema.examples?.[0] ?? schema.enum?.[0] ?? FIELD_EXAMPLES[field];
    if (stated !== undefined || depth > EXAMPLE_DEPTH_MAX) return stated ?? null;
    if (variants(schema).length > 0) return this.example(variants(schema)[0], field, depth + 1);
    const [type] = [schema.type].flat();
    if (type === "array") return [this.example(schema.items, field, depth + 1)];
    if (type === "string") return "example";
    if (type === "boolean") return false;
    if (type === "integer" || type === "number") return schema.minimum ?? 0;
    return Object.fromEntries((schema.required ?? []).map((name) => [name, this.example(schema.properties[name], name, depth + 1)]));
  }

  /** The fields of an object, of a collection's items, or of all variants. */
  fields(given) {
    const schema = this.resolve(given);
    const items = schema.items ?? schema.additionalProperties;
    if (items && !schema.properties) return this.fields(items);
    const own = Object.entries(schema.properties ?? {}).map(([name, type]) => ({ name, type, isRequired: schema.required?.includes(name) }));
    const ofVariants = variants(schema).flatMap((variant) => this.fields(variant));
    return [...own, ...ofVariants.map(({ name, type }) => ({ name, type }))];
  }

  fieldList(schema) {
    const rows = this.fields(schema).map(({ name, type, isRequired }) => {
      const facts = element("span", { class: "quiet" }, this.typeName(type), !isRequired && ", optional");
      const head = element("div", { class: "head" }, element("code", {}, element("b", {}, name)), facts);
      return element("li", {}, head, markdown(type.description ?? this.resolve(type).description), this.disclosure(`Fields of ${name}`, type));
    });
    return rows.length > 0 && element("ul", { class: "rows" }, rows);
  }

  /** A field list that is built when it is opened, because a schema may contain itself. */
  disclosure(title, schema) {
    if (this.fields(schema).length === 0) return false;
    const details = element("details", {}, element("summary", {}, title));
    details.addEventListener("toggle", () => details.append(this.fieldList(schema)), { once: true });
    return details;
  }
}
