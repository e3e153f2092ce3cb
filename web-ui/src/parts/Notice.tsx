// Error, empty and loading states.
import type { ReactNode } from "react";
import { ProblemError, errorMessage } from "../api/problem";
import styles from "./Notice.module.css";

export function ProblemNotice({ error, title, children }: { error: unknown; title: string; children?: ReactNode }) {
  const problem = error instanceof ProblemError ? error.problem : null;
  return (
    <div className={styles.problem} role="alert">
      <strong>{title}</strong>
      <p>{errorMessage(error)}</p>
      {problem !== null && (
        <p className="quiet">
          <code>{problem.code}</code>
          {problem.request_id !== "" && ` · request ${problem.request_id}`}
        </p>
      )}
      {children}
    </div>
  );
}

export function Empty({ children }: { children: ReactNode }) {
  return <div className={styles.empty}>{children}</div>;
}

export function Loading({ what }: { what: string }) {
  return (
    <p className="quiet" role="status">
      Loading {what}…
    </p>
  );
}
