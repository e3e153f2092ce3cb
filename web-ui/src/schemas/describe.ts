// Formats, compatibility levels and schema texts as the pages show them.
import { jsonError, pretty } from "../json/text";

export const FORMATS = [
  ["AVRO", "Avro"],
  ["PROTOBUF", "Protobuf"],
  ["JSON", "JSON Schema"],
] as const;

export const LEVELS: Record<string, string> = {
  BACKWARD: "A new version can read data of the previous one. Upgrade consumers first.",
  BACKWARD_TRANSITIVE: "A new version can read data of all earlier ones. Upgrade consumers first.",
  FORWARD: "The previous version can read data of a new one. Upgrade producers first.",
  FORWARD_TRANSITIVE: "All earlier versions can read data of a new one. Upgrade producers first.",
  FULL: "A new version and the previous one can read each other's data.",
  FULL_TRANSITIVE: "A new version and all earlier ones can read each other's data.",
  NONE: "New versions are not checked.",
};

export function formatName(format: string): string {
  return FORMATS.find(([name]) => name === format)?.[1] ?? format;
}

/** The registry keeps Avro and JSON Schema on one line. */
export function readableText({ schema }: { schema: string }): string {
  return jsonError(schema) === null ? pretty(schema) : schema.trimEnd();
}
