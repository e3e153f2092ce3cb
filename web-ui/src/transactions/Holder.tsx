// Names a transaction, and describes one that holds a partition back.
import { Link } from "@tanstack/react-router";
import { formatCount, formatDuration, formatSpan } from "../format";
import { NAMES_WITHOUT_URL } from "../parts/Links";
import { Marked } from "../parts/Mark";
import { type OpenTransaction, toneOf } from "./status";

export function TransactionLink({ id, className = "wrap" }: { id: string; className?: string }) {
  if (NAMES_WITHOUT_URL.has(id)) return <b>“{id}”</b>;
  return (
    <Link to="/transactions/$id" params={{ id }} className={className}>
      {id}
    </Link>
  );
}

export function Holder({ transaction }: { transaction: OpenTransaction }) {
  const { start_offset: offset, producer_id: producer, transactional_id: id, status } = transaction;
  const tone = toneOf(transaction);
  const lead = `Held back at offset ${formatCount(offset)}`;
  return (
    <span data-held-back={status}>
      {tone === undefined ? lead : <Marked tone={tone}>{lead}</Marked>} by a transaction of producer {producer}
      {id !== null && (
        <>
          {" "}
          (<TransactionLink id={id} />)
        </>
      )}
      . {outlook(transaction)}
    </span>
  );
}

function outlook({ status, age_ms: ageMs, timeout_ms: timeoutMs }: OpenTransaction): string {
  if (status === "hanging") return "It hangs: no coordinator knows it.";
  if (ageMs === null || timeoutMs === null) return "Its age is unknown, because no coordinator has confirmed it.";
  return `It has been open for ${formatSpan(ageMs)}, and its timeout is ${formatDuration(timeoutMs)}.`;
}
