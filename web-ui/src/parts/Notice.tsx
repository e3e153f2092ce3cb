// Notes, and the error, empty and loading states.
import type { UseQueryResult } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";
import { ProblemError, errorMessage, isMissing } from "../api/problem";
import { Mark } from "./Mark";
import { Time } from "./Time";

interface NoteProps {
  tone?: "warn" | "bad";
  role?: "status" | "alert";
  action?: ReactNode;
  children: ReactNode;
}

export function Note({ tone, role = "status", action, children }: NoteProps) {
  return (
    <div className={`note ${tone ?? ""}`} role={role}>
      <div>{children}</div>
      {action}
    </div>
  );
}

/** Replaces a list without rows. */
export function Empty({ onClear, children }: { onClear?: () => void; children: ReactNode }) {
  const action = onClear !== undefined && (
    <button type="button" className="button" onClick={onClear}>
      Clear the filter
    </button>
  );
  return <Note action={action}>{children}</Note>;
}

/** Goes below a table whose counts are differences of offsets. */
export function OffsetCounts() {
  return (
    <p className="footnote">
      Message counts are differences of offsets. They include transaction markers, and aborted and compacted messages.
    </p>
  );
}

export function Loading({ what }: { what: string }) {
  return (
    <p className="quiet" role="status">
      Loading {what}…
    </p>
  );
}

interface ProblemProps {
  error: unknown;
  title: string;
  children?: ReactNode;
}

/** An action that failed. */
export function ProblemNotice({ error, title, children }: ProblemProps) {
  return (
    <Note tone="bad" role="alert">
      <b>{title}</b>
      <Cause error={error} />
      {children}
    </Note>
  );
}

/** Replaces a part of the page that failed to load. Its children are further buttons. */
export function Fault({ error, title, onRetry, children }: ProblemProps & { onRetry?: () => void }) {
  return (
    <div className="fault" role="alert">
      <Mark tone="bad" />
      <div>
        <h2>{title}</h2>
        <Cause error={error} />
        <p className="controls">
          {onRetry !== undefined && isTransient(error) && (
            <button type="button" className="button primary" onClick={onRetry}>
              Try again
            </button>
          )}
          {children}
        </p>
      </div>
    </div>
  );
}

/** Shows that a query is loading or has failed. Data from before a failure stays on the page, so this gives its age. */
export function QueryState({ query, what, children }: { query: UseQueryResult; what: string; children?: ReactNode }) {
  // A query without data forgets its error during each new attempt, which would make the message flicker.
  const [lastError, setLastError] = useState(query.error);
  if (query.error !== null && query.error !== lastError) setLastError(query.error);
  const error = query.isPending && query.errorUpdateCount > 0 ? lastError : query.error;
  if (error === null) return query.isPending ? <Loading what={what} /> : null;
  const retry = () => void query.refetch();
  if (query.data === undefined) {
    return (
      <Fault error={error} title={`Could not ${isMissing(error) ? "find" : "load"} ${what}`} onRetry={retry}>
        {children}
      </Fault>
    );
  }
  const action = (
    <button type="button" className="button" onClick={retry}>
      Try again
    </button>
  );
  return (
    <Note tone="warn" role="alert" action={action}>
      <b>Could not refresh {what}.</b> The data shown is from <Time millis={query.dataUpdatedAt} />.
      <Cause error={error} />
    </Note>
  );
}

function isTransient(error: unknown): boolean {
  return !(error instanceof ProblemError) || error.problem.status >= 500 || [408, 429].includes(error.problem.status);
}

function Cause({ error }: { error: unknown }) {
  return (
    <>
      <p>{errorMessage(error)}</p>
      {error instanceof ProblemError && (
        <p className="quiet">
          <code>{error.problem.code}</code>
          {error.problem.request_id !== "" && ` · request ${error.problem.request_id}`}
        </p>
      )}
    </>
  );
}
