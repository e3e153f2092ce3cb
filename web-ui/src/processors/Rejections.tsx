// The records that a processor left out, grouped by reason: dead letters, late records and records without a key.
import { useQuery } from "@tanstack/react-query";
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity } from "../format";
import { Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { QueryState } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { useProcessor } from "./current";
import { Excerpt } from "./Excerpt";
import { rejectionsQuery } from "./queries";
import { Reason } from "./Reason";
import { Redrive } from "./Redrive";
import { SourceLink } from "./SourceLink";

const OUTCOMES = { rejected: "rejected", late: "late", null_key: "no key" };

interface ReasonRow {
  outcome: keyof typeof OUTCOMES;
  reason: string;
  count: number;
  example: Schemas["RowPreview"] | undefined;
  /** Where the example is in the input, if it is a copy in the dead-letter topic. */
  source?: Schemas["SourceRow"] | null;
}

const COLUMNS: Column<ReasonRow>[] = [
  { header: "Count", className: "num fit", cell: ({ count }) => formatCount(count) },
  { header: "Outcome", className: "fit grow", cell: ({ outcome }) => OUTCOMES[outcome] },
  { header: "Reason", className: "full wrap", cell: ({ reason }) => <Reason text={reason} /> },
  { header: "Example", className: "w30 full", cell: ({ example }) => example && <Excerpt record={example} /> },
  { header: "Source", className: "fit under", cell: ({ example, source }) => example && <SourceLink at={source ?? example} /> },
];

export function Rejections() {
  const { name, window } = useProcessor();
  const query = useQuery(rejectionsQuery(name));
  const { data } = query;
  const reasons = data === undefined ? [] : reasonsOf(data);
  return (
    <Section
      title="Rejected and late records"
      summary={data && <PendingSummary rejections={data} />}
      actions={data && <Redrive rejections={data} />}
    >
      <QueryState query={query} what="the rejected records" />
      {reasons.length > 0 && (
        <Rows
          label="Reasons"
          columns={COLUMNS}
          rows={reasons}
          rowKey={({ outcome, reason }) => `${outcome} ${reason}`}
          marks={({ outcome, count }) => ({ "data-outcome": outcome, "data-count": count })}
        />
      )}
      {data !== undefined && data.scanned < data.pending && (
        <p className="footnote">The counts cover the latest {formatQuantity(data.scanned, "dead letter")}.</p>
      )}
      {data !== undefined && data.late.count > 0 && window?.type === "hopping" && (
        <p className="footnote">A late record counts once for each window that it missed.</p>
      )}
    </Section>
  );
}

export function PendingSummary({ rejections: { pending, dead_letter_topic: topic } }: { rejections: Schemas["Rejections"] }) {
  return (
    <span data-pending={pending}>
      {pending === 0 ? "No dead letters are" : formatQuantity(pending, "dead letter is", "dead letters are")} waiting in{" "}
      <TopicLink topic={topic} />.
    </span>
  );
}

function reasonsOf({ reasons, late, null_keys: nullKeys }: Schemas["Rejections"]): ReasonRow[] {
  const skipped = (outcome: ReasonRow["outcome"], { count, reason, examples }: Schemas["SkippedRows"]): ReasonRow[] =>
    count === 0 ? [] : [{ outcome, reason, count, example: examples[0] }];
  return [
    ...reasons.map(({ reason, count, example }): ReasonRow => ({
      outcome: "rejected",
      reason,
      count,
      example: example.record,
      source: example.source,
    })),
    ...skipped("late", late),
    ...skipped("null_key", nullKeys),
  ];
}
