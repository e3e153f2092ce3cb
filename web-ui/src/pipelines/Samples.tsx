// The records of a preview: the input, and what each step prints, passes on and rejects.
import { useState } from "react";
import { formatCount, formatQuantity } from "../format";
import { Choice } from "../parts/Controls";
import { Marked } from "../parts/Mark";
import { Empty } from "../parts/Notice";
import { Folded } from "../processors/EntryRows";
import { printedText } from "../processors/printed";
import { Reason } from "../processors/Reason";
import { titleOf } from "./flow";
import { RecordRows, type ShownRecord } from "./RecordRows";
import type { Preview, Sample } from "./requests";
import { givesUpdates, lastUpdates } from "./updates";
import { Warning } from "./Warning";

const LIMITS = [
  ["3", "3 records"],
  ["10", "10 records"],
  ["100", "100 records"],
] as const;

export function Samples({ preview: { warnings, input, steps } }: { preview: Preview }) {
  const [limit, setLimit] = useState<(typeof LIMITS)[number][0]>("3");
  const kinds = steps.map(({ kind }) => kind);

  return (
    <div className="samples">
      {[...new Set(warnings)].map((warning) => (
        <Warning key={warning} text={warning} />
      ))}
      {/* Below the records of earlier steps, these would be out of sight of the code. */}
      {steps.map((step) => step.logs.length > 0 && <Printed key={step.index} step={step} />)}
      {input.length === 0 ? (
        <Empty>The input has no records to try the steps on. Produce some, and they appear here.</Empty>
      ) : (
        <>
          <Choice label="Records shown for each step" value={limit} options={LIMITS} onChange={setLimit} />
          <Part id="input" title="Input" records={input} rejected={[]} limit={Number(limit)} />
          {steps.map((step) => (
            <Part
              key={step.index}
              id={String(step.index)}
              title={`After ${titleOf(step)}, line ${step.line}`}
              records={step.records}
              rejected={step.rejected}
              areUpdates={givesUpdates(kinds.slice(0, step.index + 1))}
              limit={Number(limit)}
            />
          ))}
        </>
      )}
    </div>
  );
}

interface PartProps {
  id: string;
  title: string;
  records: Sample[];
  rejected: Preview["steps"][number]["rejected"];
  areUpdates?: boolean;
  limit: number;
}

function Part({ id, title, records, rejected, areUpdates = false, limit }: PartProps) {
  const rejections = rejected.slice(0, limit).map(({ reason, record }, index) => Object.assign(shown(record, index), { reason }));
  const isWindowed = records.some(({ window }) => window);

  const latest = areUpdates ? lastUpdates(records) : records;
  const tombstones = records.filter(({ value }) => value === null).length;

  return (
    <div data-sample={id} data-records={records.length} data-rejected={rejected.length}>
      <div className="controls">
        <h3 className="wrap">{title}</h3>
        <span className="quiet">
          {formatQuantity(records.length, "record")}
          {tombstones > 0 && `, including ${formatQuantity(tombstones, "tombstone")}`}
        </span>
        {rejected.length > 0 && <Marked tone="warn">{formatCount(rejected.length)} rejected</Marked>}
      </div>
      {records.length > 0 && (
        <RecordRows label={title} rows={latest.slice(0, limit).map(shown)} isWindowed={isWindowed} below={headersLine} />
      )}
      {latest.length < records.length && <p className="footnote">Only the last update of each key{isWindowed && " and window"} is shown.</p>}
      {isWindowed && id !== "input" && <p className="footnote">These windows have only the preview's input, so they can lack older records.</p>}
      {rejections.length > 0 && (
        <RecordRows
          label={`${title}: rejected`}
          rows={rejections}
          isWindowed={rejected.some(({ record }) => record.window)}
          below={({ reason }) => (
            <span className="wrap">
              <Marked tone="warn">
                Rejected: <Reason text={reason} />
              </Marked>
            </span>
          )}
        />
      )}
    </div>
  );
}

function Printed({ step }: { step: Preview["steps"][number] }) {
  const title = `Printed by ${titleOf(step)}, line ${step.line}`;

  return (
    <div className="printed" data-printed={step.index}>
      <h3 className="wrap">{title}</h3>
      <pre role="group" aria-label={title} tabIndex={0}>
        {printedText(step.logs)}
      </pre>
    </div>
  );
}

type ShownSample = ShownRecord & Pick<Sample, "headers">;

function shown({ key, value, timestamp_ms: time, window, headers }: Sample, index: number): ShownSample {
  return { id: index, key: key ?? null, value: value ?? null, start: window?.start_ms ?? time ?? null, headers };
}

function headersLine({ headers }: ShownSample) {
  // The window has a column.
  const lines = headers.filter(({ name }) => !name.startsWith("window.")).map(({ name, value }) => `${name}: ${value}`);
  if (lines.length === 0) return null;

  return (
    <div className="mono wrap">
      <i className="quiet">headers </i>
      <Folded payload={{ kind: "text", text: lines.join(", ") }} />
    </div>
  );
}
