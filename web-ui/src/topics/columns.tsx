// The columns of the topic list.
import { Link } from "@tanstack/react-router";
import { byteUnit, formatAgo, formatBytes, formatCount, formatQuantity, formatRate, formatSpan } from "../format";
import { largest } from "../parts/geometry";
import { Marked } from "../parts/Mark";
import { Share, Spark } from "../parts/Quantities";
import type { Column } from "../parts/Rows";
import { retentionText } from "./configs";
import type { TopicList, TopicStats } from "./queries";
import type { TopicSort } from "./search";

export function topicColumns({ topics, sampled_at, spark_axis }: TopicList): Column<TopicStats, TopicSort>[] {
  const sizeMax = largest(topics.map(({ size_bytes }) => size_bytes));
  const [unit, unitBytes] = byteUnit(sizeMax);
  return [
    { header: "Name", sort: "name", className: "lead", cell: name },
    { header: "Partitions", sort: "partitions", className: "num extra", cell: ({ partitions }) => formatCount(partitions) },
    { header: "Messages", sort: "messages", className: "num wide", cell: ({ messages }) => formatCount(messages) },
    { header: `Size, ${unit}`, sort: "size", className: "num", unit, cell: (topic) => size(topic, unitBytes) },
    { header: "Share", headerContent: null, className: "fit extra", cell: (topic) => <Share share={(topic.size_bytes ?? 0) / sizeMax} /> },
    {
      header: `In, last ${formatSpan(spark_axis.points * spark_axis.step_ms)}`,
      className: "w15 extra",
      cell: ({ spark }) => <Spark values={spark} />,
    },
    { header: "In/s", sort: "rate_in", className: "num under", unit: "in/s", cell: ({ rate_in }) => formatRate(rate_in) },
    { header: "Out/s", sort: "rate_out", className: "num under", unit: "out/s", cell: ({ rate_out }) => formatRate(rate_out) },
    { header: "Retention", sort: "retention", className: "wide", cell: retentionText },
    {
      header: "Last write",
      sort: "last_write",
      className: "under last nowrap",
      before: "last write",
      cell: ({ last_write }) => formatAgo(last_write, sampled_at),
    },
    { header: "Read by", sort: "readers", className: "wide", cell: readers },
  ];
}

function name({ name: topic, internal, pipeline, offline_partitions: offline, under_replicated_partitions: under }: TopicStats) {
  return (
    <>
      <Link to="/topics/$topic/messages" params={{ topic }} className="name">
        {topic}
      </Link>{" "}
      {internal && !pipeline && <span className="quiet">internal </span>}
      {offline > 0 && <Marked tone="bad">{formatCount(offline)} offline</Marked>}
      {offline === 0 && under > 0 && <Marked tone="warn">{formatCount(under)} under-replicated</Marked>}
    </>
  );
}

function size({ size_bytes: bytes, disk_bytes }: TopicStats, unitBytes: number) {
  if (bytes === null || bytes === 0 || unitBytes === 1) return formatCount(bytes);
  const value = bytes / unitBytes;
  return <span title={`${formatBytes(bytes)}; ${formatBytes(disk_bytes)} with all replicas`}>{value < 0.1 ? "< 0.1" : value.toFixed(1)}</span>;
}

function readers({ name: topic, groups, processors }: TopicStats) {
  if (groups + processors === 0) return <span className="quiet">none</span>;
  const counts = [groups > 0 && formatQuantity(groups, "group"), processors > 0 && formatQuantity(processors, "processor")];
  return (
    <Link to="/topics/$topic/usage" params={{ topic }}>
      {counts.filter(Boolean).join(", ")}
    </Link>
  );
}
