// The Partitions section: its filters, and the map or the list.
import { getRouteApi, useLocation } from "@tanstack/react-router";
import { useEffect, useRef } from "react";
import { formatQuantity } from "../format";
import { Check, Choice, Find } from "../parts/Controls";
import { Empty } from "../parts/Notice";
import { PartitionList } from "./PartitionList";
import { PartitionMap } from "./PartitionMap";
import { type Running, selectTopics, type Topic } from "./replicas";
import type { BrokersSearch } from "./search";
import { BROKER_COLUMNS_MAX, type BrokerNode } from "./status";

const VIEWS = [
  [undefined, "Map"],
  ["list", "List"],
] as const;

const route = getRouteApi("/brokers");

export function Partitions({ topics, brokers, running }: { topics: Topic[]; brokers: BrokerNode[]; running: Running }) {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const heading = useRef<HTMLHeadingElement>(null);
  const location = useLocation();
  // The heading appears only after loading, and a link in the map disappears with its focus when it is followed.
  useEffect(() => {
    if (location.hash === "partitions") heading.current?.focus();
  }, [location]);

  const change = (part: BrokersSearch) =>
    void navigate({ search: (before) => ({ ...before, page: undefined, ...part }), replace: true, resetScroll: false });
  const found = selectTopics(topics, search, running);
  const count = found.reduce((sum, { partitions }) => sum + partitions.length, 0);
  const canMap = brokers.length <= BROKER_COLUMNS_MAX && search.topic === undefined;
  const view = { topics: found, running, pageNumber: search.page, onPage: (page: number) => change({ page }) };
  return (
    <section>
      <div className="head">
        <h2 id="partitions" ref={heading} tabIndex={-1}>
          Partitions
        </h2>
        <p role="status">
          {formatQuantity(count, "partition")} in {formatQuantity(found.length, "topic")}
        </p>
      </div>
      <Filters search={search} canMap={canMap} onChange={change} />
      {count === 0 && <Empty>{topics.length === 0 ? "No topics yet." : "No partitions match."}</Empty>}
      {count > 0 && (canMap && search.view !== "list" ? <PartitionMap {...view} brokers={brokers} /> : <PartitionList {...view} />)}
    </section>
  );
}

function Filters({ search, canMap, onChange }: { search: BrokersSearch; canMap: boolean; onChange: (part: BrokersSearch) => void }) {
  return (
    <div className="controls">
      <Find label="Filter by topic" value={search.topic ?? search.filter} onChange={(filter) => onChange({ filter, topic: undefined })} />
      {search.topic !== undefined && (
        <button type="button" className="button" onClick={() => onChange({ topic: undefined, filter: undefined })}>
          All topics
        </button>
      )}
      {canMap && <Choice label="View" value={search.view} options={VIEWS} onChange={(view) => onChange({ view })} />}
      <Check
        label="Only offline or under-replicated"
        checked={search.only === "degraded"}
        onChange={(checked) => onChange({ only: checked ? "degraded" : undefined })}
      />
    </div>
  );
}
