// Resets the offsets of a group. Only a preview can be applied, and exactly its offsets are committed.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { formatQuantity } from "../format";
import { PageHead, Section } from "../parts/Head";
import { Note, ProblemNotice, QueryState } from "../parts/Notice";
import { applyReset, groupQuery, previewReset, type Reset, type ResetRequest } from "./queries";
import { effectOf, requestOf } from "./reset";
import { ResetControls } from "./ResetControls";
import { ResetTable } from "./ResetTable";
import type { ResetSearch, Target } from "./search";

const route = getRouteApi("/groups/$group/reset");

const PROMPTS: Partial<Record<Target, string>> = {
  time: "Enter a time. Each partition moves to its first message at or after that time.",
  offset: "Enter an offset: a whole number, 0 or greater.",
  shift: "Enter a whole number of messages. A negative number moves back.",
};

export function ResetPage() {
  const { group } = route.useParams();
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const detail = useQuery(groupQuery(group));
  const request = requestOf(search);
  const change = (part: ResetSearch) =>
    void navigate({ search: (before) => ({ ...before, page: undefined, ...part }), replace: true });
  const parent = (
    <>
      <Link to="/groups">Groups</Link>{" "}
      <Link to="/groups/$group" params={{ group }}>
        {group}
      </Link>
    </>
  );
  return (
    <>
      <PageHead title="Reset offsets" parent={parent} documentTitle={["Reset offsets", group, "Groups"]} />
      <QueryState query={detail} what="the group" />
      {detail.data !== undefined && (
        <>
          <ResetControls search={search} partitions={detail.data.partitions} onChange={change} />
          {request === null ? (
            <Note>{PROMPTS[search.to ?? "earliest"]}</Note>
          ) : (
            <Preview
              key={JSON.stringify([group, request])}
              group={group}
              members={detail.data.group.members}
              request={request}
              page={search.page}
              onPage={(page) => change({ page })}
            />
          )}
        </>
      )}
    </>
  );
}

interface PreviewProps {
  group: string;
  members: number;
  request: ResetRequest;
  page: number | undefined;
  onPage: (page: number) => void;
}

function Preview({ group, members, request, page, onPage }: PreviewProps) {
  const queries = useQueryClient();
  const applying = useMutation({
    mutationFn: (shown: Reset) => applyReset(group, shown),
    onSuccess: () => queries.invalidateQueries({ queryKey: ["group", group] }),
    onError: () => queries.invalidateQueries({ queryKey: ["reset", group] }),
  });
  // The preview is not polled, so it cannot change just before a click. Members commit as they leave, so that renews it.
  const preview = useQuery({
    queryKey: ["reset", group, request, members === 0],
    queryFn: ({ signal }) => previewReset(group, request, signal),
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
  const reset = applying.isSuccess ? applying.variables : preview.data;
  if (reset === undefined) return <QueryState query={preview} what="the preview" />;
  const effect = effectOf(reset);
  const title = effect === null ? "No offset would change" : `The group ${applying.isSuccess ? "will" : "would"} ${effect}`;
  const canApply = effect !== null && members === 0 && !preview.isFetching && !applying.isPending;
  const actions = (
    <>
      <Link className="button" to="/groups/$group" params={{ group }}>
        {applying.isSuccess ? "Back to the group" : "Cancel"}
      </Link>
      {!applying.isSuccess && (
        <button type="button" className="button danger" disabled={!canApply} onClick={() => applying.mutate(reset)}>
          Reset offsets
        </button>
      )}
    </>
  );
  return (
    <div data-reset={applying.isSuccess ? "applied" : "preview"}>
      <Section title={title} summary={remarksOf(reset)}>
        <ResetTable changes={reset.partitions} page={page} onPage={onPage} />
      </Section>
      {applying.isError && (
        <ProblemNotice error={applying.error} title="Could not reset the offsets">
          {preview.isSuccess && <p>The preview has been updated. Check it before you try again.</p>}
        </ProblemNotice>
      )}
      <Note tone={members > 0 && !applying.isSuccess ? "warn" : undefined} action={actions}>
        {applying.isSuccess ? "The offsets are reset. You can start the consumers." : conditionOf(members)}
      </Note>
    </div>
  );
}

function conditionOf(members: number): string {
  if (members === 0) return "Nothing has changed yet. The reset commits exactly these offsets.";
  return `Stop the group's ${formatQuantity(members, "member")} first, or delete them if they are HTTP consumers. This page updates when the group is empty.`;
}

function remarksOf({ skipped, partitions }: Reset): string {
  const clamped = partitions.filter((change) => change.clamped).length;
  const remarks = [
    skipped > 0 && "Skipped messages stay in the topic.",
    clamped > 0 && `The target is out of range in ${formatQuantity(clamped, "partition")}, so the nearest offset is used.`,
  ];
  return remarks.filter(Boolean).join(" ");
}
