// The cluster's faults, each with its cause and remedy.
import { Link } from "@tanstack/react-router";
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity } from "../time";
import styles from "./Brokers.module.css";
import { Mark } from "./Marks";

type Fault = Schemas["ClusterFault"];

const OPEN_FAULTS_MAX = 6;
const NAMED_PARTITIONS_MAX = 3;

export function Faults({ faults }: { faults: Fault[] }) {
  if (faults.length === 0) return null;
  const rest = faults.slice(OPEN_FAULTS_MAX);
  return (
    <section className={styles.faults} aria-label="Faults">
      <ul>{faults.slice(0, OPEN_FAULTS_MAX).map(faultItem)}</ul>
      {rest.length > 0 && (
        <details>
          <summary>{formatQuantity(rest.length, "more fault")}</summary>
          <ul>{rest.map(faultItem)}</ul>
        </details>
      )}
    </section>
  );
}

function faultItem(fault: Fault, index: number) {
  const named = fault.partitions.slice(0, NAMED_PARTITIONS_MAX);
  return (
    <li key={index} data-fault={fault.code}>
      <Mark tone={fault.severity === "critical" ? "bad" : "warn"} />
      <div>
        <span className="hidden">{fault.severity}: </span>
        <strong>{fault.detail}</strong>
        <div className="quiet">{fault.remedy.split("`").map(remedyPart)}</div>
        {named.length > 0 && (
          <Link to="/brokers" search={{ only: "degraded", view: "list" }} hash="partitions">
            {named.join(", ")}
            {fault.partition_count > named.length && ` and ${formatCount(fault.partition_count - named.length)} more`}
          </Link>
        )}
      </div>
    </li>
  );
}

/** The server puts commands between backticks. */
function remedyPart(text: string, index: number) {
  return index % 2 === 0 ? text : <code key={index}>{text}</code>;
}
