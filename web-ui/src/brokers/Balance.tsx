// The moves that would heal the cluster or make it even, and the action that starts them.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { CLUSTER } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody } from "../api/client";
import { formatBytes, formatCount, formatQuantity } from "../format";
import { Section } from "../parts/Head";
import { Note, ProblemNotice, QueryState } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { type ClusterBalance, type PlannedMove, planText, reasonText } from "./balanceText";

const MOVES_SHOWN_MAX = 10;

const moveName = ({ topic, partition }: PlannedMove): string => `${topic}-${partition}`;

const COLUMNS: Column<PlannedMove>[] = [
  { header: "Partition", className: "w30", cell: moveName },
  { header: "From brokers", className: "under", before: "from", cell: (move) => move.original_replicas.join(", ") },
  { header: "To brokers", className: "under", before: "to", cell: (move) => move.target_replicas.join(", ") },
  { header: "To copy", className: "under", cell: (move) => (move.reason === "leaders" ? "nothing" : formatBytes(move.size_bytes)) },
  { header: "Reason", className: "under", cell: (move) => reasonText(move.reason) },
];

export function Balance({ reported }: { reported: string[] }) {
  const queries = useQueryClient();
  const plan = useQuery({
    queryKey: ["cluster", "balance"],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/cluster/balance", { signal })),
    retry: false,
    refetchInterval: 3000,
  });
  const starting = useMutation({
    mutationFn: () => responseBody(api.POST("/api/v1/cluster/balance", { body: {} })),
    onSettled: () => queries.invalidateQueries({ queryKey: ["cluster"] }),
  });

  const balance = plan.data;
  const canStart = balance !== undefined && balance.planned_moves > 0 && balance.down_brokers.length === 0 && !starting.isPending;
  const button = (
    <Needs right="Alter" on={CLUSTER}>
      <button type="button" className="button" aria-disabled={!canStart} onClick={() => canStart && starting.mutate()}>
        Balance now
      </button>
    </Needs>
  );

  return (
    <Section title="Replica balance" summary={balance !== undefined && planText(balance)} actions={button}>
      <QueryState query={plan} what="the plan of moves" />
      <div role="status">{starting.isSuccess && `${formatQuantity(starting.data.moves.length, "move")} started.`}</div>
      {starting.isError && <ProblemNotice error={starting.error} title="Could not balance the cluster" />}
      {balance !== undefined && <Plan balance={balance} reported={reported} />}
    </Section>
  );
}

/** `reported` has the texts of the faults that the page shows already. */
function Plan({ balance, reported }: { balance: ClusterBalance; reported: string[] }) {
  const shown = balance.plan.slice(0, MOVES_SHOWN_MAX);
  const obstacles = balance.obstacles.filter(({ detail }) => !reported.includes(detail));
  return (
    <>
      {obstacles.map(({ detail, remedy }) => (
        <Note key={detail} tone="warn">
          {detail} {remedy.replaceAll("`", "")}
        </Note>
      ))}
      {shown.length > 0 && <Rows label="Planned moves" columns={COLUMNS} rows={shown} rowKey={moveName} />}
      {shown.length > 0 && balance.planned_moves > shown.length && (
        <p className="quiet">And {formatCount(balance.planned_moves - shown.length)} more.</p>
      )}
    </>
  );
}
