// The Dead letters tab of a processor: the latest ones, each with a link to the input record that caused it.
import { useQuery } from "@tanstack/react-query";
import type { Schemas } from "../api/client";
import { Section } from "../parts/Head";
import { MessageLink } from "../parts/Links";
import { Empty, QueryState } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { useProcessor } from "./current";
import { Excerpt } from "./Excerpt";
import { rejectionsQuery } from "./queries";
import { Reason } from "./Reason";
import { Redrive } from "./Redrive";
import { PendingSummary } from "./Rejections";
import { SourceLink } from "./SourceLink";

type DeadLetter = Schemas["DeadLetter"];

const idOf = ({ record }: DeadLetter) => `${record.partition}:${record.offset}`;

const COLUMNS: Column<DeadLetter>[] = [
  { header: "Reason", className: "w20 wrap", cell: reasonCell },
  { header: "Key", className: "w15 wide mono wrap", cell: ({ record }) => record.key },
  { header: "Value", className: "full", cell: ({ record }) => <Excerpt record={record} /> },
  { header: "Version", className: "num fit wide", cell: ({ version }) => version },
  {
    header: "Source",
    className: "fit under",
    before: "Source:",
    cell: ({ source }) => (source === null ? "–" : <SourceLink at={source} />),
  },
  {
    header: "Dead letter",
    headerContent: null,
    className: "fit under last",
    cell: ({ record }) => <MessageLink at={record}>Open</MessageLink>,
  },
];

export function DeadLettersPage() {
  const query = useQuery(rejectionsQuery(useProcessor().name));
  const { data } = query;
  return (
    <Section
      title="Latest dead letters"
      summary={data && <PendingSummary rejections={data} />}
      actions={data && <Redrive rejections={data} />}
    >
      <QueryState query={query} what="the dead letters" />
      {data?.latest.length === 0 && <Empty>A rejected record is listed here until you redrive it.</Empty>}
      {data !== undefined && data.latest.length > 0 && (
        <Rows
          label="Dead letters"
          columns={COLUMNS}
          rows={data.latest}
          rowKey={idOf}
          marks={(letter) => ({ "data-dead-letter": idOf(letter) })}
        />
      )}
    </Section>
  );
}

function reasonCell({ reason, kind, redriven }: DeadLetter) {
  return (
    <>
      <Reason text={reason} /> {kind === "result" && <span className="quiet">(a result)</span>}{" "}
      {redriven && <span className="quiet">(after a redrive)</span>}
    </>
  );
}
