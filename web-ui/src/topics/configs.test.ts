import { expect, it } from "vitest";
import { lossOf, readableValue, readConfigs, retentionText, storedValue } from "./configs";

it.each([
  ["retention.ms", "604800000", "7 d"],
  ["retention.ms", "-1", "unlimited"],
  ["retention.ms", "9223372036854775807", "9223372036854775807"],
  ["flush.ms", "9223372036854775807", "unlimited"],
  ["local.retention.bytes", "-2", "-2"],
  ["max.message.bytes", "1048588", "1048588 B"],
  ["segment.bytes", "1073741824", "1 GiB"],
  ["cleanup.policy", "compact,delete", "compact,delete"],
])("shows %s=%s as %s and reads it back", (key, stored, readable) => {
  expect(readableValue(key, stored)).toBe(readable);
  expect(storedValue(key, readable)).toBe(stored);
});

it.each([
  ["retention.ms", "-1", "180000", "messages older than 3 min"],
  ["retention.ms", "1000", "-1", null],
  ["retention.ms", "1000", "2000", null],
  ["retention.ms", "-1", undefined, "messages that the default does not keep"],
  ["retention.bytes", "2048", "1024", "the oldest messages beyond 1 KiB per partition"],
  ["cleanup.policy", "compact", "delete", "messages beyond the retention limits"],
  ["cleanup.policy", "delete", "compact,delete", "all but the latest message of each key"],
  ["cleanup.policy", "compact,delete", "compact", null],
  ["segment.ms", "2000", "1000", null],
])("knows what %s from %s to %s deletes", (key, current, next, loss) => {
  expect(lossOf(key, current, next)).toBe(loss);
});

it("names only the limits that the policy applies", () => {
  const text = (cleanup_policy: string) => retentionText({ cleanup_policy, retention_ms: 60_000, retention_bytes: -1 });
  expect(["delete", "compact", "compact,delete", ""].map(text)).toEqual(["1 min", "compacted", "compacted, 1 min", "unlimited"]);
});

it("reads lines with units", () => {
  expect(readConfigs("segment.ms = 1h\n\na=b=c")).toEqual({ "segment.ms": "3600000", a: "b=c" });
  expect(() => readConfigs("segment.ms=soon")).toThrow("expected a duration");
});
