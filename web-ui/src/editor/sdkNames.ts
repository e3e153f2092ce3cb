// The names of the JavaScript SDK, each with the hint that is shown beside it.

export type Names = Record<string, string>;

export const EXPORTS: Names = {
  transform: "({ name, transform })",
  aggregator: "({ name, read, begin, fold, merge })",
  joiner: "({ name, join })",
  validator: "({ name, validate })",
  partitioner: "({ name, partition })",
  serde: "({ name, encode, decode })",
  Store: "(name)",
  config: "the parameters' values",
  count: "(name, delta)",
  log: "(level, message)",
  now: "()",
  seed: "()",
  setTimer: "(clock, at, key, tag)",
  cancelTimer: "(clock, key, tag)",
  toBytes: "(text)",
  toText: "(bytes)",
};

const DESCRIPTOR: Names = { name: "string", version: "string", doc: "string", parameters: "object", start: "()" };

/** The members of the object that each kind of plugin takes. */
export const DEFINITIONS: Record<string, Names> = {
  transform: { ...DESCRIPTOR, transform: "(row, output)", stores: "names", onTimer: "(timer, output)" },
  aggregator: {
    ...DESCRIPTOR,
    assign: "(row)",
    read: "(row)",
    begin: "()",
    fold: "(accumulator, input)",
    merge: "(left, right)",
    fire: "(window, accumulator, output)",
    encode: "(accumulator)",
    decode: "(bytes)",
  },
  joiner: { ...DESCRIPTOR, join: "(left, right, output)" },
  validator: { ...DESCRIPTOR, validate: "(topic, row)" },
  partitioner: { ...DESCRIPTOR, partition: "(row, partitionCount)" },
  serde: { ...DESCRIPTOR, encode: "(value)", decode: "(bytes)" },
};

const FIRING: Names = { key: "bytes", start: "milliseconds", end: "milliseconds", timestamp: "milliseconds", reason: "on-time, early or late" };

/** The editor knows no types, so it goes by the names that the manual gives to these objects. */
export const MEMBERS: Record<string, Names> = {
  record: { key: "string", value: "parsed JSON", headers: "object", timestamp_ms: "number" },
  row: {
    json: "()",
    text: "()",
    key: "bytes",
    value: "bytes",
    headers: "names and values",
    timestamp: "milliseconds",
    partition: "number",
    offset: "number",
    input: "number",
  },
  output: { emit: "(key, value, options)", forward: "(row, output)" },
  window: FIRING,
  firing: FIRING,
  timer: { clock: "string", at: "milliseconds", key: "bytes", tag: "string" },
  store: { get: "(key)", put: "(key, value, ttlMs)", add: "(key, delta)", remove: "(key)", scan: "(start, end)" },
};
