// The faults of nodes and partitions.
import { Link, linkOptions } from "@tanstack/react-router";
import type { Schemas } from "../api/client";
import { formatQuantity } from "../format";
import { Todo, type TodoItem } from "../parts/Todo";
import { faultDestination } from "../transactions/faults";

/** `forecasts` are the disks that will fill up. Only the overview reports them, because they need the history. */
export function Faults({ faults, forecasts }: { faults: Schemas["ClusterFault"][]; forecasts: Schemas["Fault"][] }) {
  const future = forecasts.map(({ code, severity, title, detail, remedy }) => ({ code, severity, title, text: `${detail} ${remedy}` }));
  return <Todo items={[...faults.map(itemOf), ...future]} />;
}

function itemOf({ code, severity, detail, remedy, partitions, partition_count }: Schemas["ClusterFault"]): TodoItem {
  const [label, options] = faultDestination(code, partitions) ?? [
    `Show ${formatQuantity(partition_count, "partition")}`,
    linkOptions({ to: "/brokers", search: { only: "degraded", view: "list" }, hash: "partitions" }),
  ];
  const action = partition_count > 0 && (
    <Link {...options} className="button">
      {label}
    </Link>
  );
  return { code, severity: severity === "critical" ? "critical" : "warning", title: detail, text: remedy, action };
}
