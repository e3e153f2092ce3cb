// Converts configuration values between Kafka's form and the form that people read and write.
//
// Values stay text, because several defaults are 2^63-1.
import type { Schemas } from "../api/client";
import { formatDuration, formatExactBytes } from "../format";
import { parseDuration, parseSize } from "../units";

export type Config = Schemas["Config"];

const MEASURES = [
  { suffix: ".ms", format: formatDuration, parse: parseDuration, example: "a duration such as 7d or 1h 30min" },
  { suffix: ".bytes", format: formatExactBytes, parse: parseSize, example: "a size such as 500 MB or 1 GiB" },
];
const UNLIMITED = "unlimited";
const INT64_MAX = "9223372036854775807";
const INTEGER = /^-?\d+$/;

export function measureOf(key: string) {
  return MEASURES.find(({ suffix }) => key.endsWith(suffix));
}

function unlimitedValue(key: string): string {
  return /^(local\.)?retention\./.test(key) ? "-1" : INT64_MAX;
}

export function isOverride({ source }: Config): boolean {
  return source === "DYNAMIC_TOPIC_CONFIG";
}

/** For example `7 d` for 604800000. `storedValue` restores the value exactly. */
export function readableValue(key: string, value: string): string {
  const measure = measureOf(key);
  if (measure === undefined) return value;
  if (value === unlimitedValue(key)) return UNLIMITED;
  return /^\d+$/.test(value) && Number.isSafeInteger(Number(value)) ? measure.format(Number(value)) : value;
}

/** Null if the text is not a valid duration or size. The node checks everything else. */
export function storedValue(key: string, written: string): string | null {
  const text = written.trim();
  const measure = measureOf(key);
  if (measure === undefined || INTEGER.test(text)) return text;
  return text.toLowerCase() === UNLIMITED ? unlimitedValue(key) : (measure.parse(text)?.toString() ?? null);
}

/** What the change allows the broker to delete, or null if it keeps at least as much. `next` is undefined if unknown. */
export function lossOf(key: string, current: string, next: string | undefined): string | null {
  if (!["cleanup.policy", "retention.ms", "retention.bytes"].includes(key)) return null;
  if (next === undefined) return "messages that the default does not keep";
  if (key === "cleanup.policy") {
    const adds = (policy: string) => next.includes(policy) && !current.includes(policy);
    if (adds("compact")) return "all but the latest message of each key";
    return adds("delete") ? "messages beyond the retention limits" : null;
  }
  const limit = (value: string) => (Number(value) < 0 ? Number.POSITIVE_INFINITY : Number(value));
  if (limit(next) >= limit(current)) return null;
  const amount = readableValue(key, next);
  return key === "retention.ms" ? `messages older than ${amount}` : `the oldest messages beyond ${amount} per partition`;
}

type Retention = Pick<Schemas["TopicStats"], "cleanup_policy" | "retention_ms" | "retention_bytes">;

export function retentionText({ cleanup_policy: policy, retention_ms: millis, retention_bytes: bytes }: Retention): string {
  if (policy === null) return "–";
  const applies = (limit: number | null): limit is number =>
    policy.includes("delete") && limit !== null && limit >= 0 && Number.isSafeInteger(limit);
  const limits = [
    policy.includes("compact") && "compacted",
    applies(millis) && formatDuration(millis),
    applies(bytes) && `${formatExactBytes(bytes)}/partition`,
  ];
  return limits.filter(Boolean).join(", ") || UNLIMITED;
}

/** Parses `key=value` lines. Throws on an invalid line. */
export function readConfigs(text: string): Record<string, string> {
  const configs: Record<string, string> = {};
  for (const line of text.split("\n").map((part) => part.trim())) {
    if (line === "") continue;
    const equals = line.indexOf("=");
    if (equals < 1) throw new Error(`invalid line “${line}”: expected key=value`);
    const key = line.slice(0, equals).trim();
    const value = storedValue(key, line.slice(equals + 1));
    if (value === null) throw new Error(`invalid line “${line}”: expected ${measureOf(key)?.example}`);
    configs[key] = value;
  }
  return configs;
}
