// The latest attempts of a sink, each with the receiver's answer as plain text.
import { formatSpan } from "../format";
import { Section } from "../parts/Head";
import { MessageLink } from "../parts/Links";
import { Marked } from "../parts/Mark";
import { Empty } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { Time } from "../parts/Time";
import type { Attempt, Status } from "./requests";

export function Attempts({ status: { from, attempts } }: { status: Status }) {
  const columns: Column<Attempt>[] = [
    { header: "Time", cell: ({ time_ms }) => <Time millis={time_ms} /> },
    { header: "Status", cell: statusCell },
    { header: "Record", className: "under", cell: ({ partition, offset }) => <MessageLink at={{ topic: from, partition, offset }} /> },
    { header: "Duration", className: "num under last", cell: ({ duration_ms }) => formatSpan(duration_ms) },
  ];

  return (
    <Section title="Latest attempts" summary="Recent successes and failures, each with the start of its answer.">
      {attempts.length === 0 ? (
        <Empty>No attempts since the tasks started.</Empty>
      ) : (
        <Rows
          label="Latest attempts"
          columns={columns}
          rows={attempts}
          rowKey={({ partition, offset, time_ms }) => `${partition} ${offset} ${time_ms}`}
          marks={({ partition, offset, status }) => ({ "data-attempt": `${partition}:${offset}`, "data-status": status ?? undefined })}
          below={explanation}
        />
      )}
    </Section>
  );
}

function statusCell({ success, status }: Attempt) {
  return success ? (status ?? "written") : <Marked tone="warn">{status ?? "failed"}</Marked>;
}

function explanation({ error, answer }: Attempt) {
  if (!error && !answer) return null;

  return (
    <>
      {error && <p className="wrap">{error}</p>}
      {answer && <pre data-answer>{answer}</pre>}
    </>
  );
}
