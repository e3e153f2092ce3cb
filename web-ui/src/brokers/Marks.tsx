// Small status graphics. Each stands beside text that says the same, so screen readers skip them.
import type { ReactNode } from "react";
import styles from "./Brokers.module.css";
import type { ReplicaState } from "./replicas";
import { type ClusterNode, isRunning } from "./status";

type Tone = "bad" | "warn";

const OCTAGON = "M5 1h6l4 4v6l-4 4H5l-4-4V5z";
const TRIANGLE = "M8 .5 16 15H0z";

export function Mark({ tone }: { tone: Tone }) {
  return (
    <svg className={`${styles.mark} ${styles[tone]}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={tone === "bad" ? OCTAGON : TRIANGLE} />
      <path d={`M8 ${tone === "bad" ? 4.7 : 6}v3.6m0 2.9v.1`} />
    </svg>
  );
}

export function Marked({ tone, children }: { tone: Tone; children: ReactNode }) {
  return (
    <span className={styles[tone]}>
      <Mark tone={tone} /> {children}
    </span>
  );
}

export function NodeState({ node }: { node: ClusterNode }) {
  return (
    <span data-node={node.id} data-node-state={node.state}>
      {isRunning(node) ? node.state : <Marked tone={node.state === "lagging" ? "warn" : "bad"}>{node.state}</Marked>}
      {node.broker?.cordoned === true && ", cordoned"}
    </span>
  );
}

/** A bar that is filled to `share`, from 0 to 1. */
export function Level({ share, isHigh = false }: { share: number; isHigh?: boolean }) {
  return (
    <span className={styles.level}>
      <span className={isHigh ? styles.warn : "quiet"} style={{ width: `${share * 100}%` }} />
    </span>
  );
}

export function Cell({ state, title }: { state: ReplicaState; title?: string }) {
  return <i className={styles.cell} data-replica={state} title={title} />;
}
