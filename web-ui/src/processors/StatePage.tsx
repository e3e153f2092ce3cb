// The State tab of a processor: one page of one task's store.
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { formatQuantity } from "../format";
import { Check, Choice, Find } from "../parts/Controls";
import { Empty, Note, QueryState } from "../parts/Notice";
import { useProcessor } from "./current";
import { EntryRows } from "./EntryRows";
import { hasInclusiveEnds } from "./kinds";
import { statusQuery } from "./queries";
import type { StateSearch } from "./search";
import { stateQuery } from "./stateQueries";

const route = getRouteApi("/processors/$processor/state");

const MATCHES = [
  [undefined, "This key"],
  ["from", "From this key on"],
] as const;

export function StatePage() {
  const { stores, pipeline } = useProcessor();
  if (stores.length > 0) return <Store />;

  // The records that wait in `sort` and the places of a table's rows cannot be queried.
  return <Empty>{pipeline ? "This processor has no state to show." : "This processor keeps no state."}</Empty>;
}

function Store() {
  const processor = useProcessor();
  const { name, stores } = processor;
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const store = stores.find((candidate) => candidate === search.store) ?? stores[0];
  const query = useQuery({ ...stateQuery(name, { ...search, store }), placeholderData: keepPreviousData });
  const { data: page } = query;
  // A cursor belongs to one query.
  const change = (part: StateSearch) => void navigate({ search: { ...search, cursor: undefined, ...part }, replace: true });
  const turn = (cursor: string | undefined) => void navigate({ search: { ...search, cursor } });
  return (
    <div data-store={page?.store} data-partition={page?.partition} aria-busy={query.isPlaceholderData}>
      <div className="controls">
        {stores.length > 1 && (
          <label className="field">
            Store
            <select value={store} onChange={(event) => change({ store: event.target.value })}>
              {stores.map((option) => (
                <option key={option}>{option}</option>
              ))}
            </select>
          </label>
        )}
        <TaskSelect search={search} onChange={(partition) => change({ partition })} />
        <Find label="Look up a key" value={search.key} onChange={(key) => change({ key })} />
        <Choice label="Keys to show" value={search.match} options={MATCHES} onChange={(match) => change({ match })} />
        <Check label="Base64" checked={search.format === "base64"} onChange={(is) => change({ format: is ? "base64" : undefined })} />
        {page !== undefined && (
          <span className="quiet push">
            {formatQuantity(page.entries.length, "entry", "entries")} of partition {page.partition}
          </span>
        )}
      </div>
      <QueryState query={query} what="the state" />
      {query.errorUpdatedAt > query.dataUpdatedAt && <ReplayAdvice />}
      {page?.entries.length === 0 && (
        <Empty onClear={search.key === undefined ? undefined : () => change({ key: undefined })}>
          {page.cursor === null ? `No entries were found in partition ${page.partition}.` : "No entries so far. The next page searches further."}
        </Empty>
      )}
      {page !== undefined && page.entries.length > 0 && (
        <EntryRows label="State" entries={page.entries} hasInclusiveEnds={hasInclusiveEnds(processor)} />
      )}
      {(search.cursor !== undefined || page?.cursor) && (
        <nav className="controls pager" aria-label="State pages">
          <button type="button" className="button" disabled={search.cursor === undefined} onClick={() => turn(undefined)}>
            First page
          </button>
          <button
            type="button"
            className="button"
            disabled={!page?.cursor || query.isPlaceholderData}
            onClick={() => turn(page?.cursor ?? undefined)}
          >
            Next page
          </button>
        </nav>
      )}
      {processor.kind === "aggregate" && <p className="footnote">A value is the result that its open window would emit now.</p>}
    </div>
  );
}

function ReplayAdvice() {
  const { name, pipeline } = useProcessor();
  const status = useQuery(statusQuery(name)).data;
  if (status === undefined || ![...status.faults, ...status.warnings].some(({ code }) => code === "mixed_state")) return null;

  const link = pipeline ? (
    <Link to="/pipelines/$pipeline/settings" params={{ pipeline }}>
      replay the pipeline
    </Link>
  ) : (
    <Link to="/processors/$processor/settings" params={{ processor: name }}>
      replay the processor
    </Link>
  );
  return <Note tone="warn">An earlier version began the open windows. If this one cannot read their accumulators, {link} to compute them again.</Note>;
}

function TaskSelect({ search, onChange }: { search: StateSearch; onChange: (partition: number | undefined) => void }) {
  const { data: count = 0 } = useQuery({ ...statusQuery(useProcessor().name), select: ({ tasks }) => tasks.length });
  if (count <= 1 && search.partition === undefined) return null;
  return (
    <label className="field">
      Partition
      <select value={search.partition ?? ""} onChange={({ target }) => onChange(target.value === "" ? undefined : Number(target.value))}>
        <option value="">{search.key !== undefined && search.match === undefined ? "of the key" : "first"}</option>
        {Array.from({ length: count }, (_, partition) => (
          <option key={partition}>{partition}</option>
        ))}
      </select>
    </label>
  );
}
