// Names the partitions of a topic that cannot be read.
import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import { Note } from "../parts/Notice";
import { formatCount } from "../format";
import { type TopicDetail, unavailablePartitions } from "./queries";

const NAMED_PARTITIONS_MAX = 10;

export function UnavailableNotice({ detail, children }: { detail: TopicDetail; children: ReactNode }) {
  const partitions = unavailablePartitions(detail);
  if (partitions.length === 0) return null;
  return (
    <Note tone="bad">
      <strong>
        No leader is available for {partitions.length === 1 ? "partition" : "partitions"}{" "}
        {partitions.slice(0, NAMED_PARTITIONS_MAX).join(", ")}
        {partitions.length > NAMED_PARTITIONS_MAX && ` and ${formatCount(partitions.length - NAMED_PARTITIONS_MAX)} more`}
      </strong>
      <p>
        {children}{" "}
        <Link to="/brokers" search={{ topic: detail.name }}>
          Show the cause
        </Link>
      </p>
    </Note>
  );
}
