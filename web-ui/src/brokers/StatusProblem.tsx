// A failed status request. The last status stays on the page, so this says how old it is.
import type { UseQueryResult } from "@tanstack/react-query";
import { ProblemNotice } from "../parts/Notice";
import { Time } from "../parts/Time";

export function StatusProblem({ query }: { query: UseQueryResult }) {
  if (query.error === null) return null;
  return (
    <ProblemNotice error={query.error} title="Could not load the cluster status">
      {query.data !== undefined && (
        <p>
          The status below is from <Time millis={query.dataUpdatedAt} />.
        </p>
      )}
      <p>This page keeps trying. If this node is down, open the UI of another broker.</p>
    </ProblemNotice>
  );
}
