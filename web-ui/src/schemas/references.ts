// The references of a new schema as text: one `NAME = SUBJECT:VERSION` per line.
import type { Schemas } from "../api/client";

type Reference = Schemas["SchemaReference"];

const LINE = /^([^=]+)=(.+):(\d{1,9}|latest)$/;

export function referencesText(references: Reference[] = []): string {
  return references.map(({ name, subject, version }) => `${name} = ${subject}:${version}`).join("\n");
}

/** Null if a line is invalid. */
export function parseReferences(text: string): Reference[] | null {
  const references: Reference[] = [];
  for (const line of text.split("\n").filter((one) => one.trim() !== "")) {
    const [, name, subject, version] = LINE.exec(line.trim()) ?? [];
    if (name === undefined || subject === undefined) return null;
    references.push({ name: name.trim(), subject: subject.trim(), version: version === "latest" ? -1 : Number(version) });
  }
  return references;
}
