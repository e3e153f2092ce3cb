// The newest backup points of the cluster, and the action that asks for another.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { CLUSTER } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody, type Schemas } from "../api/client";
import { formatBytes, formatCount, formatSpan } from "../format";
import { Section } from "../parts/Head";
import { Marked } from "../parts/Mark";
import { Note, ProblemNotice, QueryState } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { Time } from "../parts/Time";

type ClusterBackups = Schemas["Backups"];
type BackupPoint = Schemas["BackupPoint"];

const POINTS_SHOWN_MAX = 5;

const COLUMNS: Column<BackupPoint>[] = [
  { header: "Time", className: "w30", cell: (point) => <Time millis={point.time_ms} /> },
  { header: "Point", className: "full", cell: (point) => <span className="mono">{point.id}</span> },
  { header: "Size", className: "under", cell: (point) => formatBytes(point.size_bytes) },
  { header: "State", className: "under", cell: (point) => <State state={point.state} /> },
];

/** `reported` has the texts of the faults that the page shows already. */
export function Backups({ reported }: { reported: string[] }) {
  const queries = useQueryClient();
  const listing = useQuery({
    queryKey: ["cluster", "backups"],
    queryFn: ({ signal }) => responseBody(api.GET("/api/v1/cluster/backups", { signal })),
    retry: false,
    refetchInterval: 3000,
  });
  const taking = useMutation({
    // The request has no body, but every change needs a content type.
    mutationFn: () => responseBody(api.POST("/api/v1/cluster/backups", { headers: { "content-type": "application/json" } })),
    onSettled: () => queries.invalidateQueries({ queryKey: ["cluster", "backups"] }),
  });

  const backups = listing.data;
  const button = backups?.enabled === true && (
    <Needs right="Alter" on={CLUSTER}>
      <button type="button" className="button" aria-disabled={taking.isPending} onClick={() => !taking.isPending && taking.mutate()}>
        Back up now
      </button>
    </Needs>
  );

  return (
    <Section title="Backups" summary={backups !== undefined && summary(backups)} actions={button}>
      <QueryState query={listing} what="the backup points" />
      <div role="status">{taking.isSuccess && backups !== undefined && progress(taking.data, backups)}</div>
      {taking.isError && <ProblemNotice error={taking.error} title="Could not ask for a backup point" />}
      {backups !== undefined && <Points backups={backups} reported={reported} />}
    </Section>
  );
}

function summary({ url, enabled, age_ms: age, points }: ClusterBackups): string {
  if (url === null) return "To take backups, set millstream.archive.url on all brokers to an S3 bucket or a shared directory.";

  const sentences = [`The archive is ${url}.`];
  if (age !== null) sentences.push(`The last complete point is ${formatSpan(age)} old.`);
  else if (points !== null) sentences.push("It has no complete point.");
  if (!enabled) sentences.push("The cluster only reads it, because millstream.backup.enable is false.");
  return sentences.join(" ");
}

/** `before` is the response to the request, which lists the points up to then. */
function progress(before: ClusterBackups, current: ClusterBackups): string {
  const isTaken = newestCompleteTime(current) > newestCompleteTime(before);
  return isTaken ? "A new point is complete." : "Waiting for the new point.";
}

function newestCompleteTime({ points }: ClusterBackups): number {
  return points?.find(({ state }) => state !== "partial")?.time_ms ?? 0;
}

function Points({ backups, reported }: { backups: ClusterBackups; reported: string[] }) {
  const { failure } = backups;
  const points = backups.points ?? [];
  const shown = points.slice(0, POINTS_SHOWN_MAX);
  return (
    <>
      {failure !== null && !reported.some((detail) => detail.includes(failure)) && (
        <Note tone="warn">The last attempt has failed: {failure}.</Note>
      )}
      {shown.length > 0 && <Rows label="Backup points" columns={COLUMNS} rows={shown} rowKey={({ id }) => id} />}
      {points.length > shown.length && <p className="quiet">And {formatCount(points.length - shown.length)} more.</p>}
    </>
  );
}

function State({ state }: { state: string }) {
  return state === "complete" ? state : <Marked tone={state === "damaged" ? "bad" : "warn"}>{state}</Marked>;
}
