import { config, validator } from "millstream";

export default validator({
  name: "required-fields",
  doc: "Rejects records whose value is not a JSON object with the required fields.",
  parameters: { fields: { doc: "Comma-separated field names.", required: true } },
  validate(_topic, row) {
    // Tombstones pass.
    if (row.value === null) return;
    const value = row.json();
    if (value === null || typeof value !== "object" || Array.isArray(value)) {
      throw new Error("the value is not a JSON object");
    }
    for (const name of config.fields.split(",").map((field) => field.trim())) {
      if (name && !Object.hasOwn(value, name)) throw new Error(`the field "${name}" is missing`);
    }
  },
});
