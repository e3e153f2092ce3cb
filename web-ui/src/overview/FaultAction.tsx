// The link from a fault to the page where it can be examined or fixed.
import { Link, linkOptions } from "@tanstack/react-router";
import type { Schemas } from "../api/client";
import { faultDestination } from "../transactions/faults";
import { type Owned, pipelineOf } from "./attention";

export function FaultAction({ fault, processors }: { fault: Schemas["Fault"]; processors: Owned[] }) {
  const [label, options] = faultDestination(fault.code, fault.partitions) ?? destination(fault, processors);
  return (
    <Link {...options} className="button">
      {label}
    </Link>
  );
}

function destination({ code, partitions, subject: { kind, name } }: Schemas["Fault"], processors: Owned[]) {
  if (code === "disk_filling") return ["Show largest topics", linkOptions({ to: "/topics", search: { internal: "shown" } })] as const;
  if (["stalled_queue", "queue_missed_records", "queues_behind"].includes(code)) return ["Show queues", linkOptions({ to: "/queues" })] as const;
  if (code === "source_failed") return ["Show sources", linkOptions({ to: "/pipelines" })] as const;
  if (kind === "group") return ["Open group", linkOptions({ to: "/groups/$group", params: { group: name } })] as const;
  const pipeline = kind === "processor" ? pipelineOf(name, processors) : undefined;
  if (pipeline !== undefined) return ["Open pipeline", linkOptions({ to: "/pipelines/$pipeline", params: { pipeline } })] as const;
  if (kind === "processor") return ["Open processor", linkOptions({ to: "/processors/$processor", params: { processor: name } })] as const;
  if (kind === "sink") return ["Open sink", linkOptions({ to: "/sinks/$sink", params: { sink: name } })] as const;
  if (kind === "topic") return ["Open topic", linkOptions({ to: "/topics/$topic/partitions", params: { topic: name } })] as const;
  if (partitions.length === 0) return ["Show brokers", linkOptions({ to: "/brokers" })] as const;
  return ["Show partitions", linkOptions({ to: "/brokers", search: { only: "degraded", view: "list" }, hash: "partitions" })] as const;
}
