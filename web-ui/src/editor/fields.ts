// The fields of sample records.

export interface SampleRecord {
  key?: string | null;
  value: string | null;
  headers?: { name: string }[];
}

/** The records with that variable of an expression as their value. Empty for a variable that has no fields. */
export function variableOf(records: SampleRecord[], variable: string): SampleRecord[] {
  if (variable === "key_json") return records.map(({ key = null }) => ({ value: key }));
  if (variable === "headers") return records.map(headersAsValue);
  return variable === "value" ? records : [];
}

/** The JSON type of each field of the objects at `path`. Values are left out, because parsing rounds numbers. */
export function fieldTypes(records: SampleRecord[], path: string[] = []): Map<string, string> {
  const types = new Map<string, string>();

  for (const { value } of records) {
    let members = membersOf(parsed(value));
    for (const name of path) members = membersOf(members.get(name));

    for (const [name, member] of members) {
      if (member !== null || !types.has(name)) types.set(name, typeOf(member));
    }
  }
  return types;
}

/** Whether the name can follow a dot, in JavaScript and in an expression. */
export function isPlainName(name: string): boolean {
  return /^[a-z_]\w*$/i.test(name) && !["true", "false", "null", "in"].includes(name);
}

function headersAsValue({ headers = [] }: SampleRecord): SampleRecord {
  return { value: JSON.stringify(Object.fromEntries(headers.map(({ name }) => [name, ""]))) };
}

function parsed(text: string | null): unknown {
  try {
    return JSON.parse(text ?? "null");
  } catch {
    return null;
  }
}

function membersOf(value: unknown): Map<string, unknown> {
  return new Map(typeOf(value) === "object" ? Object.entries(value as object) : []);
}

function typeOf(value: unknown): string {
  if (value === null) return "null";
  return Array.isArray(value) ? "array" : typeof value;
}
