// The latest results of a pipeline, with a column for each field.
import type { Payload } from "../api/records";
import { jsonError } from "../json/text";
import { allColumns } from "../messages/columns";
import { FieldTable } from "../messages/FieldTable";
import { ExactText } from "../messages/PayloadText";
import { useZone } from "../parts/zone";
import type { WindowResult } from "../processors/results";
import { formatTime } from "../time";

export function ResultRows({ results, isWindowed }: { results: WindowResult[]; isWindowed: boolean }) {
  const [zone] = useZone();
  const rows = results.map(({ id, key, start, value }) => ({ id, key, start, value: payloadOf(value) }));

  return (
    <FieldTable
      label="Latest results, newest first"
      rows={rows}
      leading={[
        { header: "Key", cell: ({ key }) => (key === "" ? <i className="quiet">empty</i> : <ExactText text={key} hit={null} />) },
        { header: isWindowed ? "Window start" : "Time", cell: ({ start }) => formatTime(start, zone) },
      ]}
      fields={allColumns(rows, null)}
      marks={({ key, value }) => ({ "data-key": key, "data-value": value.kind === "null" ? "null" : value.text })}
    />
  );
}

function payloadOf(text: string | null): Payload {
  if (text === null) return { kind: "null", text: "" };
  return { kind: jsonError(text) === null ? "json" : "text", text };
}
