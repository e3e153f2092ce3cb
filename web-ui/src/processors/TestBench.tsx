// The part of the deploy form that runs the draft on a sample of its input, and shows the outcome. Nothing is written.
import { useMutation } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";
import { formatCount, formatQuantity } from "../format";
import { Choice } from "../parts/Controls";
import { Field } from "../parts/Field";
import { Empty, Note, ProblemNotice } from "../parts/Notice";
import { pageOf, Pager } from "../parts/Pager";
import type { Column } from "../parts/Rows";
import type { Draft } from "./draft";
import type { TestOutcome, TestRecord } from "./entries";
import { EntryRows } from "./EntryRows";
import { hasInclusiveEnds } from "./kinds";
import type { Spec } from "./queries";
import { Reason } from "./Reason";
import { type Errors, specOf } from "./spec";
import { type Sample, testProcessor } from "./stateQueries";

const LIMITS = [10, 100, 1000];
const ROWS_PER_PAGE = 10;

interface TestBenchProps {
  draft: Draft;
  onErrors: (errors: Errors) => void;
  /** The error by field. Empty if the form does not show its field. */
  errorsOf: (error: Error) => Errors;
}

interface Test extends Sample {
  spec: Spec;
}

export function TestBench({ draft, onErrors, errorsOf }: TestBenchProps) {
  const [partition, setPartition] = useState("0");
  const [limit, setLimit] = useState(100);
  const [isLatest, setLatest] = useState(false);
  const [isPlaced, setPlaced] = useState(false);
  const testing = useMutation({
    mutationFn: ({ spec, ...sample }: Test) => testProcessor(draft.name || "test", spec, sample),
    onError: (error) => {
      const errors = errorsOf(error);
      setPlaced(errors.size > 0);
      onErrors(errors);
    },
  });
  // A test needs neither a name nor an output. It takes nothing from the deployed processor, so it must name the subject.
  const output = draft.output || (draft.input === "output" ? "results" : "output");
  const { spec, errors } = specOf({ ...draft, name: "test", output, outputSchema: "latest" });
  const wanted = { spec: isLatest ? { ...spec, from: "latest" } : spec, partition: Number(partition), limit };
  const isPartition = /^\d{1,9}$/.test(partition);
  const run = () => {
    onErrors(errors);
    if (errors.size === 0 && isPartition && !testing.isPending) testing.mutate(wanted);
  };
  return (
    <section className="bench" aria-label="Test">
      <h3>Test</h3>
      <p className="quiet">Runs these settings on a sample of the input, with an empty state. Nothing is written.</p>
      <div className="sample">
        <Field label="Sample">
          {(control) => (
            <select {...control} value={String(isLatest)} onChange={(event) => setLatest(event.target.value === "true")}>
              <option value="false">from the start position</option>
              <option value="true">the latest records</option>
            </select>
          )}
        </Field>
        <Field label="Records">
          {(control) => (
            <select {...control} value={limit} onChange={(event) => setLimit(Number(event.target.value))}>
              {LIMITS.map((option) => (
                <option key={option}>{option}</option>
              ))}
            </select>
          )}
        </Field>
        <Field label="Partition" error={isPartition ? undefined : "Enter a number"}>
          {(control) => (
            <input
              {...control}
              inputMode="numeric"
              value={partition}
              onChange={(event) => setPartition(event.target.value)}
              onKeyDown={(event) => {
                if (event.key !== "Enter") return;
                // Enter would submit the form, which deploys.
                event.preventDefault();
                run();
              }}
            />
          )}
        </Field>
        <button type="button" className="button" aria-disabled={testing.isPending} onClick={run}>
          {testing.isPending ? "Testing…" : "Test"}
        </button>
      </div>
      {testing.isError && !isPlaced && <ProblemNotice error={testing.error} title="Could not test the processor" />}
      {testing.isSuccess && (
        <Outcome
          key={testing.submittedAt}
          outcome={testing.data}
          spec={testing.variables.spec}
          isStale={JSON.stringify(testing.variables) !== JSON.stringify(wanted)}
        />
      )}
    </section>
  );
}

type Part = "results" | "rejections" | "late" | "state" | "logs";

function Outcome({ outcome, spec, isStale }: { outcome: TestOutcome; spec: Spec; isStale: boolean }) {
  const { records, results, rejections, late, state, logs, skipped, truncated, error } = outcome;
  const parts: [Part, string, number][] = [
    ["results", "Results", results.length],
    ["rejections", "Rejected", rejections.length],
    ["late", "Late", late.length],
    ["state", "State", state.reduce((sum, { entries }) => sum + entries.length, 0)],
    ["logs", "Logs", logs.length],
  ];
  const filled = parts.filter(([, , count]) => count > 0);
  const [part, setPart] = useState(filled[0]?.[0]);
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    element.current?.scrollIntoView({ block: "nearest" });
  }, []);
  return (
    <div ref={element} data-tested={records}>
      {isStale && <Note tone="warn">The settings have changed since this test.</Note>}
      {error !== null && (
        <Note tone="bad" role="alert">
          <b>The processor stopped:</b> <Reason text={error} />
        </Note>
      )}
      <p role="status">
        {formatQuantity(records, "record")} gave {formatQuantity(results.length, "result")}
        {rejections.length > 0 && <b className="bad"> and {formatQuantity(rejections.length, "rejection")}</b>}.
        {skipped > 0 && ` Skipped as late or without a key or value: ${formatCount(skipped)}.`}
        {truncated && " The outcome is incomplete, because a list or a table was too large."}
      </p>
      {records === 0 && <Empty>The sample is empty. Choose another partition or start position, or produce records first.</Empty>}
      {part !== undefined && (
        <>
          <Choice
            label="Outcome"
            value={part}
            options={filled.map(([value, label, count]) => [value, `${label} (${formatCount(count)})`] as const)}
            onChange={setPart}
          />
          <OutcomePart key={part} part={part} outcome={outcome} spec={spec} />
        </>
      )}
    </div>
  );
}

function OutcomePart({ part, outcome, spec }: { part: Part; outcome: TestOutcome; spec: Spec }) {
  const [number, setNumber] = useState(1);
  const isInclusive = hasInclusiveEnds(spec);
  if (part === "logs") {
    const page = pageOf(outcome.logs.map(({ level, message }) => `${level}: ${message}`), ROWS_PER_PAGE, number);
    return (
      <>
        <pre className="wrap">{page.rows.join("\n")}</pre>
        <Pager page={page} onPage={setNumber} />
      </>
    );
  }
  if (part === "state") {
    const entries = outcome.state.flatMap(({ store, entries: stored }) => stored.map((entry) => Object.assign({ store }, entry)));
    const page = pageOf(entries.map((entry, index) => Object.assign(entry, { index })), ROWS_PER_PAGE, number);
    const columns: Column<(typeof entries)[number]>[] = [{ header: "Store", className: "under wrap", cell: ({ store }) => store }];
    return (
      <>
        <EntryRows label="State" entries={page.rows} hasInclusiveEnds={isInclusive} columns={outcome.state.length > 1 ? columns : []} />
        {outcome.state.some(({ cursor }) => cursor !== null) && <p className="footnote">Only the first entries of a store are listed.</p>}
        <Pager page={page} onPage={setNumber} />
      </>
    );
  }
  const page = pageOf(outcome[part], ROWS_PER_PAGE, number);
  return (
    <>
      <EntryRows
        label="Records of the test"
        entries={page.rows}
        hasInclusiveEnds={isInclusive}
        columns={recordColumns(part, spec)}
        below={({ reason }) => reason && <Reason text={reason} />}
      />
      <Pager page={page} onPage={setNumber} />
    </>
  );
}

function recordColumns(part: Part, { join, extra_outputs: extraOutputs }: Spec): Column<TestRecord>[] {
  const offset: Column<TestRecord> = {
    header: "Offset",
    before: "Offset",
    className: "num fit under",
    cell: (record) => `${formatCount(record.offset)}${record.input === join?.with ? " (right)" : ""}`,
  };
  const topic: Column<TestRecord> = { header: "Topic", before: "Topic", className: "under wrap", cell: (record) => record.topic };
  return part === "results" && extraOutputs ? [topic, offset] : [offset];
}
