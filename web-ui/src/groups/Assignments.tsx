// The partitions of a group, listed under the member that each is assigned to.
import { Link } from "@tanstack/react-router";
import { Fragment } from "react";
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity, formatRate, formatSpan } from "../format";
import { largest } from "../parts/geometry";
import { Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { Marked } from "../parts/Mark";
import { Empty } from "../parts/Notice";
import { pageOf, Pager } from "../parts/Pager";
import { Rail } from "../parts/Quantities";
import { Holder } from "../transactions/Holder";
import { isBrief } from "../transactions/status";
import { type GroupDetail, type PartitionLag, ROWS_PER_PAGE } from "./queries";
import { formatDelay } from "./trend";

/** The shortest time axis. On it, a lag of a few seconds does not look alarming. */
const AXIS_MS_MIN = 300_000;
const NUMBER_HEADERS = { Behind: "num", Lag: "num", "Committed offset": "num", "End offset": "num", "Consumed/s": "num extra" };

interface Assignment {
  /** Null for the partitions that no member has. */
  member: Schemas["Member"] | null;
  partitions: PartitionLag[];
}

function assignmentsOf({ members, partitions }: GroupDetail): Assignment[] {
  const unassigned: Assignment = { member: null, partitions: [] };
  const byMember = new Map<string | null, Assignment>(members.map((member) => [member.id, { member, partitions: [] }]));
  for (const partition of partitions) (byMember.get(partition.member) ?? unassigned).partitions.push(partition);
  return [...byMember.values(), ...(unassigned.partitions.length > 0 ? [unassigned] : [])];
}

interface AssignmentsProps {
  detail: GroupDetail;
  page: number | undefined;
  onPage: (page: number) => void;
}

export function Assignments({ detail, page: wanted, onPage }: AssignmentsProps) {
  const { partitions, assignor, coordinator } = detail;
  // A member without partitions still needs a place on a page.
  const lines = assignmentsOf(detail).flatMap((assignment) =>
    (assignment.partitions.length === 0 ? [null] : assignment.partitions).map((partition) => ({ assignment, partition })),
  );
  const page = pageOf(lines, ROWS_PER_PAGE, wanted);
  const axisMs = Math.max(AXIS_MS_MIN, largest(partitions.map(({ lag_ms: lagMs }) => lagMs)));
  const facts = [assignor !== "" && `Assignor: ${assignor}.`, coordinator !== null && `Coordinator: broker ${coordinator}.`];
  if (lines.length === 0) return <Empty>This group has no members and no committed offsets.</Empty>;
  return (
    <Section title={formatQuantity(partitions.length, "partition")} summary={facts.filter(Boolean).join(" ")}>
      <table className="rows assignments" aria-label="Partitions by member">
        <thead>
          <tr>
            <th scope="col">Topic</th>
            <th scope="col" className="num fit">
              Partition
            </th>
            <th scope="col" className="w30">
              <span className="hidden">Position in time</span>
              <span className="axis-ends">
                <span>{formatSpan(axisMs)} ago</span>
                <span>now</span>
              </span>
            </th>
            {Object.entries(NUMBER_HEADERS).map(([header, className]) => (
              <th key={header} scope="col" className={className}>
                {header}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {page.rows.map(({ assignment, partition }, index) => (
            <Fragment key={partition === null ? assignment.member?.id : `${partition.topic}:${partition.partition}`}>
              {assignment !== page.rows[index - 1]?.assignment && <MemberRow {...assignment} />}
              {partition !== null && <PartitionRow row={partition} axisMs={axisMs} />}
              {partition !== null && <HeldBackRow {...partition} />}
            </Fragment>
          ))}
        </tbody>
      </table>
      <Pager page={page} onPage={onPage} />
    </Section>
  );
}

/** Null if no value is known. */
function sum(values: (number | null)[]): number | null {
  return values.reduce((total, value) => (value === null ? total : (total ?? 0) + value), null);
}

export function MemberName({ member }: { member: Pick<Schemas["Member"], "id" | "client_id" | "client_host"> }) {
  // Kafka writes a host as `/10.0.4.17`.
  const host = member.client_host.replace(/^\//, "");
  return (
    <>
      {member.client_id} <span className="quiet">at {host}</span> <code className="quiet extra">{member.id}</code>
    </>
  );
}

function MemberRow({ member, partitions }: Assignment) {
  const isLagKnown = partitions.every(({ lag, start, end }) => lag !== null || (end !== null && start === end));
  return (
    <tr className="band" data-member={member?.id}>
      <th scope="row" colSpan={4} className="wrap">
        {member === null ? "Unassigned" : <MemberName member={member} />}
        {partitions.length === 0 && <span className="quiet"> has no partitions</span>}
      </th>
      <td className="num" data-before="lag">
        {formatCount(isLagKnown ? sum(partitions.map(({ lag }) => lag)) : null)}
      </td>
      <td className="wide" colSpan={2} />
      <td className="num extra">{formatRate(sum(partitions.map(({ rate_read: rate }) => rate)))}</td>
    </tr>
  );
}

function PartitionRow({ row, axisMs }: { row: PartitionLag; axisMs: number }) {
  const { topic, partition, committed, end, lag, lag_ms: lagMs } = row;
  return (
    <tr
      className={holderOf(row) === null ? undefined : "joined"}
      data-topic={topic}
      data-partition={partition}
      data-committed={committed ?? undefined}
      data-lag={lag ?? undefined}
    >
      <td>
        <TopicLink topic={topic} />
      </td>
      <td className="num fit" data-before="partition">
        {partition}
      </td>
      <td className="full">{lagMs !== null && <Rail at={1 - lagMs / axisMs} />}</td>
      <td className="num under nowrap">{lag !== 0 && formatDelay(lagMs)}</td>
      <td className="num under" data-before="lag">
        {formatCount(lag)}
      </td>
      <td className="num under last" data-before="offset">
        <CommittedOffset {...row} />
      </td>
      <td className="num wide">{formatCount(end)}</td>
      <td className="num extra">{formatRate(row.rate_read)}</td>
    </tr>
  );
}

function holderOf({ held_back_by: transaction }: PartitionLag) {
  return transaction === null || isBrief(transaction) ? null : transaction;
}

function HeldBackRow(row: PartitionLag) {
  const transaction = holderOf(row);
  if (transaction === null) return null;
  return (
    <tr className="why">
      <td colSpan={3 + Object.keys(NUMBER_HEADERS).length}>
        <Holder transaction={transaction} />{" "}
        {transaction.status === "hanging" && (
          <Link to="/topics/$topic/partitions" params={{ topic: row.topic }} search={{ transactions: row.partition }}>
            Show transaction
          </Link>
        )}
      </td>
    </tr>
  );
}

/** Links to the next message of the group, which is the one to look at when a consumer is stuck. */
function CommittedOffset({ topic, partition, committed, start, end, lag }: PartitionLag) {
  // A client can commit any 64-bit number, which JSON.parse may have rounded.
  if (committed !== null && !Number.isSafeInteger(committed)) return <Marked tone="warn">out of range</Marked>;
  const text = formatCount(committed);
  if (committed === null || start === null || end === null || committed === end) return text;
  // Only transaction markers and aborted messages are left.
  if (lag === 0 && committed < end) return text;
  if (committed < start || committed > end) return <Marked tone="warn">{text}, out of range</Marked>;
  // The offset itself can be that of a marker.
  return (
    <Link to="/topics/$topic/messages" params={{ topic }} search={{ partition, from: `offset:${committed}`, show: "first" }}>
      {text}
    </Link>
  );
}
