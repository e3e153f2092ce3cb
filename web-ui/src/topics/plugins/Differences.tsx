// Warns of serdes that change data without failing.
import { bytesOfBase64 } from "../../api/records";
import { formatCount, formatQuantity } from "../../format";
import { firstDifference } from "../../json/difference";
import { jsonError, stringOf } from "../../json/text";
import { Note } from "../../parts/Notice";
import { changesRole, type Draft } from "./draft";
import type { Outcome, TestedRecord } from "./requests";

const PARTS = ["value", "key"] as const;
type Part = (typeof PARTS)[number];

/** The first difference of each record that has one. */
export function differencesOf({ records, typed }: Outcome, draft: Draft, bound: Draft): string[] {
  // A bound serde may have written the stored JSON itself, in a layout of its own.
  const parts = PARTS.filter((part) => typed !== undefined || changesRole(draft, bound, `${part}_serde`));

  const differenceOf = (record: TestedRecord, part: Part) => {
    const original = typed === undefined ? storedText(record, part) : typed[part];
    const decoded = record[part]?.decoded;
    if (!isJson(original) || !isJson(decoded)) return null;

    // A stored key such as 12 is text just as well as JSON.
    if (typed === undefined && part === "key" && stringOf(decoded) === original) return null;

    return firstDifference(original.trim(), decoded.trim(), part);
  };
  return records.flatMap((record) => parts.flatMap((part) => differenceOf(record, part) ?? []).slice(0, 1));
}

export function Differences({ outcome: { records, typed }, differences }: { outcome: Outcome; differences: string[] }) {
  if (differences.length === 0) return null;

  const share = `${formatCount(differences.length)} of the latest ${formatQuantity(records.length, "record")}`;
  return (
    <Note tone="warn" role="alert">
      <b>{typed === undefined ? `The new serde reads plain JSON as something else in ${share}.` : "Decoding does not give back what was encoded."}</b>
      <p className="wrap">First difference: {differences[0]}.</p>
    </Note>
  );
}

function storedText(record: TestedRecord, part: Part): string {
  return new TextDecoder().decode(bytesOfBase64(record[part]?.stored ?? ""));
}

function isJson(text: string | null | undefined): text is string {
  return typeof text === "string" && jsonError(text) === null;
}
