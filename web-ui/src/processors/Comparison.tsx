// Compares the results of a processor and its shadow. The server reads both outputs, so it runs only on request.
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { api, responseBody, type Schemas } from "../api/client";
import { formatCount } from "../format";
import { elements, members } from "../json/text";
import { Field } from "../parts/Field";
import { MessageLink } from "../parts/Links";
import { Note, ProblemNotice } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { Time } from "../parts/Time";
import { TimeInput } from "../parts/TimeInput";
import { useZone } from "../parts/zone";
import { type Millis, parseMillis, timeOfField, ZONE_NAMES } from "../time";
import { useProcessor } from "./current";
import { Excerpt } from "./Excerpt";

type Difference = Schemas["ResultDifference"] & { index: number; time: Millis | null };
type Range = { since?: number; until?: number };

const GAPS: Record<Schemas["ComparisonGap"], string> = {
  processor_behind: "The processor has not reached the end of the input. Wait, or compare until an earlier time.",
  shadow_behind: "The shadow has not reached the end of the input. Wait, or compare until an earlier time.",
  limit_reached: "There are too many results. Compare since a later time.",
  results_deleted: "Some results were deleted. Compare since a later time.",
  settings_differ: "The processor's settings have changed. Start the shadow again.",
};

const COLUMNS: Column<Difference>[] = [
  { header: "Key", className: "w15 mono wrap", cell: ({ processor, shadow }) => (processor ?? shadow)?.key },
  { header: "Window start or time", className: "fit under", cell: ({ time }) => time !== null && <Time millis={time} /> },
  { header: "Processor", before: "Processor:", className: "full", cell: ({ processor }) => <Side record={processor} /> },
  { header: "Shadow", before: "Shadow:", className: "full", cell: (difference) => <Side record={difference.shadow} headers={difference.changed_headers} /> },
];

export function Comparison() {
  const { name } = useProcessor();
  const [zone] = useZone();
  const [typed, setTyped] = useState({ since: "", until: "" });
  const comparing = useMutation({ mutationFn: (range: Range) => compare(name, range) });
  const timeOf = (text: string) => (text.trim() === "" ? undefined : timeOfField(text, zone));
  const [since, until] = [timeOf(typed.since), timeOf(typed.until)];
  const run = () => {
    if (since === null || until === null || comparing.isPending) return;
    // A bigint goes into the query with all its digits.
    comparing.mutate({ since, until } as Range);
  };
  return (
    <>
      <div className="sample">
        {(["since", "until"] as const).map((bound) => (
          <Field
            key={bound}
            label={`${bound === "since" ? "Since" : "Until"} (${ZONE_NAMES[zone]}, optional)`}
            error={timeOf(typed[bound]) === null ? "Enter a date and time" : undefined}
          >
            {(control) => <TimeInput {...control} value={typed[bound]} onChange={({ target }) => setTyped({ ...typed, [bound]: target.value })} />}
          </Field>
        ))}
        <button type="button" className="button" aria-disabled={comparing.isPending} onClick={run}>
          {comparing.isPending ? "Comparing…" : "Compare results"}
        </button>
      </div>
      {comparing.isError && <ProblemNotice error={comparing.error} title="Could not compare the results" />}
      {comparing.isSuccess && <Outcome {...comparing.data} />}
    </>
  );
}

async function compare(name: string, query: Range) {
  const request = { params: { path: { name }, query }, parseAs: "text" } as const;
  const text = await responseBody(api.GET("/api/v1/processors/{name}/shadow/comparison", request));
  // JSON.parse rounds large times, so they are read from the text.
  const differences = elements(members(text).get("examples") ?? "[]").map((example, index): Difference => {
    const difference = JSON.parse(example) as Schemas["ResultDifference"];
    const fields = members(example);
    const record = members(fields.get(difference.processor === null ? "shadow" : "processor") ?? "{}");
    return Object.assign(difference, { index, time: parseMillis(fields.get("window_start")) ?? parseMillis(record.get("timestamp")) });
  });
  return { counts: JSON.parse(text) as Schemas["Comparison"], differences };
}

function Outcome({ counts, differences }: Awaited<ReturnType<typeof compare>>) {
  const { same, changed, missing, extra, complete, incomplete_because: gaps } = counts;
  return (
    <div data-complete={complete}>
      <p role="status">
        {formatCount(same)} same, {formatCount(changed)} changed, {formatCount(missing)} only from the processor,{" "}
        {formatCount(extra)} only from the shadow.
      </p>
      {!complete && (
        <Note tone="warn">
          <b>The comparison is incomplete.</b> {gaps.map((gap) => GAPS[gap]).join(" ")}
        </Note>
      )}
      {differences.length > 0 && (
        <Rows label="Differences" columns={COLUMNS} rows={differences} rowKey={({ index }) => index} marks={({ kind }) => ({ "data-difference": kind })} />
      )}
      {differences.length < changed + missing + extra && <p className="footnote">The first differences of each kind are listed.</p>}
    </div>
  );
}

function Side({ record, headers }: { record: Schemas["RowPreview"] | null; headers?: string[] }) {
  if (record === null) return <i className="quiet">no result</i>;
  return (
    <>
      <Excerpt record={record} /> <MessageLink at={record}>Open</MessageLink>
      {headers !== undefined && headers.length > 0 && <div className="quiet wrap">Changed headers: {headers.join(", ")}</div>}
    </>
  );
}
