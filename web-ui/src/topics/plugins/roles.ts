// The four roles of a topic's plugins, each with a script to start from.

export type RoleName = "value_serde" | "key_serde" | "partitioner" | "validator";

export interface Role {
  name: RoleName;
  label: string;
  /** The kind of module that can have this role. */
  world: string;
  purpose: string;
  template: string;
}

export const ROLES: Role[] = [
  {
    name: "value_serde",
    label: "Value serde",
    world: "serde",
    purpose: "Converts values between JSON and the stored bytes.",
    template: `import { serde } from "millstream";
import { gunzipSync, gzipSync } from "node:zlib";

export default serde({
  name: "gzip-json",
  encode: (value) => gzipSync(JSON.stringify(value)),
  decode(bytes) {
    // Records from before this serde are plain JSON.
    const json = bytes[0] === 0x1f ? gunzipSync(bytes) : bytes;
    return JSON.parse(new TextDecoder().decode(json));
  },
});
`,
  },
  {
    name: "key_serde",
    label: "Key serde",
    world: "serde",
    purpose: "Converts keys between JSON and the stored bytes.",
    template: `import { serde } from "millstream";

export default serde({
  name: "text-keys",
  encode(key) {
    if (typeof key !== "string") throw new Error("not a string");
    return new TextEncoder().encode(key);
  },
  decode: (bytes) => new TextDecoder().decode(bytes),
});
`,
  },
  {
    name: "partitioner",
    label: "Partitioner",
    world: "partitioner",
    purpose: "Chooses the partition of each record that names none. It gets the stored bytes, after any serde.",
    template: `import { config, partitioner } from "millstream";
import { crc32 } from "node:zlib";

// Keys such as acme:1 and acme:2 share a partition.
export default partitioner({
  name: "key-prefix",
  parameters: { separator: { doc: "Ends the prefix.", default: ":" } },
  partition(row, partitionCount) {
    if (row.key === null) return undefined;
    const key = new TextDecoder().decode(row.key);
    return crc32(key.split(config.separator)[0]) % partitionCount;
  },
});
`,
  },
  {
    name: "validator",
    label: "Validator",
    world: "validator",
    purpose: "Checks the new records of all producers, including Kafka clients. It gets the stored bytes.",
    template: `import { validator } from "millstream";

export default validator({
  name: "key-required",
  // The row has the stored bytes. row.json() parses its value.
  validate(topic, row) {
    if (row.key === null) throw new Error("a record needs a key");
  },
});
`,
  },
];
