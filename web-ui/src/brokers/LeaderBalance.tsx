// The leader balance, and the action that restores it.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { CLUSTER } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody } from "../api/client";
import { ProblemNotice } from "../parts/Notice";
import { formatCount, formatQuantity } from "../format";
import { leaderBalance, type Running, type Topic } from "./replicas";
import { electionText } from "./status";

export function LeaderBalance({ topics, running, hasQuorum }: { topics: Topic[]; running: Running; hasQuorum: boolean }) {
  const queries = useQueryClient();
  const electing = useMutation({
    mutationFn: () => responseBody(api.POST("/api/v1/cluster/elections", { body: {} })),
    onSettled: () => queries.invalidateQueries({ queryKey: ["cluster"] }),
  });
  const { displaced, electable } = leaderBalance(topics, running);
  const canElect = hasQuorum && electable > 0 && !electing.isPending;
  return (
    <section>
      <div className="head">
        <h2>Leader balance</h2>
        <p>{hasQuorum ? balanceText(displaced, electable) : "Leaders cannot change without an active controller."}</p>
        {/* `disabled` would drop the keyboard focus when the button is pressed. */}
        <Needs right="Alter" on={CLUSTER}>
          <button type="button" className="button" aria-disabled={!canElect} onClick={() => canElect && electing.mutate()}>
            Elect preferred leaders
          </button>
        </Needs>
      </div>
      <div role="status">
        {electing.isPending && "Electing…"}
        {electing.isSuccess && electionText(electing.data.elections)}
      </div>
      {electing.isError && <ProblemNotice error={electing.error} title="Could not elect leaders" />}
    </section>
  );
}

function balanceText(displaced: number, electable: number): string {
  if (displaced === 0) return "Every partition has its preferred leader.";
  const text = `${formatQuantity(displaced, "partition lacks its", "partitions lack their")} preferred leader.`;
  if (electable === displaced) return text;
  return `${text} ${formatCount(displaced - electable)} must wait until that replica is in sync.`;
}
