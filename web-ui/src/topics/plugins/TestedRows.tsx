// The records of a test: each key and value as decoded and as stored, the chosen partition, and what failed.
import { bytesOfBase64 } from "../../api/records";
import { formatBytes } from "../../format";
import { hexDigits } from "../../messages/hex";
import { MessageLink } from "../../parts/Links";
import { Marked } from "../../parts/Mark";
import { type Column, Rows } from "../../parts/Rows";
import type { TestedRecord } from "./requests";

const SHOWN_CHARS_MAX = 400;
const STORED_CHARS_MAX = 36;

export function TestedRows({ topic, records }: { topic: string; records: TestedRecord[] }) {
  const columns: Column<TestedRecord>[] = [
    { header: "Key", className: "w20", cell: ({ key }) => <Part part={key} /> },
    { header: "Value", className: "full", cell: ({ value }) => <Part part={value} /> },
  ];

  if (records.some(({ offset }) => offset !== null)) {
    columns.push({ header: "Stored at", before: "Stored at", className: "num fit under", cell: (record) => <Position topic={topic} record={record} /> });
  }
  if (records.some(({ chosen_partition: chosen }) => chosen !== null)) {
    columns.push({ header: "Chosen partition", before: "Chosen partition", className: "num fit under", cell: (record) => record.chosen_partition ?? "–" });
  }

  return (
    <Rows
      label="Tested records"
      columns={columns}
      rows={records}
      rowKey={({ partition, offset }) => `${partition}:${offset}`}
      marks={(record) => ({ "data-chosen-partition": record.chosen_partition ?? undefined })}
      below={explanationOf}
    />
  );
}

export function failuresOf({ key, value, partitioner_error: partitionerError, rejection }: TestedRecord): string[] {
  const reasons = { "Key serde": key?.error, "Value serde": value?.error, Partitioner: partitionerError, Validator: rejection };
  return Object.entries(reasons).flatMap(([label, reason]) => (typeof reason === "string" ? `${label}: ${reason}` : []));
}

function explanationOf(record: TestedRecord) {
  const failures = failuresOf(record);
  if (failures.length === 0) return null;

  return failures.map((failure) => (
    <p key={failure} className="reason">
      <Marked tone="bad">{failure}</Marked>
    </p>
  ));
}

function Position({ topic, record: { partition, offset } }: { topic: string; record: TestedRecord }) {
  if (partition === null || offset === null) return null;

  return (
    <MessageLink at={{ topic, partition, offset }}>
      {partition}:{offset}
    </MessageLink>
  );
}

function Part({ part }: { part: TestedRecord["key"] }) {
  if (part === null) return <span className="quiet">null</span>;
  if (part.stored === null) return <span className="quiet">not encoded</span>;

  const bytes = bytesOfBase64(part.stored);
  const storedText = readableText(bytes);
  const text = part.decoded ?? storedText;
  const stored = storedText ?? hexDigits(bytes.subarray(0, STORED_CHARS_MAX));

  return (
    <>
      {text !== null && <code className="wrap">{shortened(text, SHOWN_CHARS_MAX)}</code>}
      {text !== stored && (
        <p className="quiet mono wrap">
          {formatBytes(bytes.length)}: {shortened(stored, STORED_CHARS_MAX)}
        </p>
      )}
    </>
  );
}

function shortened(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}

/** Null if the bytes are not UTF-8, or have control characters other than white space. */
function readableText(bytes: Uint8Array): string | null {
  const text = new TextDecoder().decode(bytes);
  return /\uFFFD|[^\P{Cc}\s]/u.test(text) ? null : text;
}
