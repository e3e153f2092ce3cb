// The topic list. The node filters, sorts and pages it, so one request serves a cluster of any size.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { formatBytes, formatCount, formatQuantity } from "../format";
import { FileImport } from "../import/FileImport";
import { Check, Choice, Find } from "../parts/Controls";
import { PageHead } from "../parts/Head";
import { Empty, QueryState } from "../parts/Notice";
import { Pager } from "../parts/Pager";
import { PartRows } from "../pipelines/PartRows";
import { topicColumns } from "./columns";
import { CreateTopic } from "./CreateTopic";
import { FirstTopic } from "./FirstTopic";
import { type TopicList, topicListQuery, TOPICS_PER_PAGE } from "./queries";
import { topicOrder, type TopicsSearch } from "./search";

const route = getRouteApi("/topics");

export function TopicsPage() {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const query = useQuery(topicListQuery(search));
  const list = query.data;
  const change = (part: TopicsSearch) => void navigate({ search: (before) => ({ ...before, ...part }), replace: true });
  const select = (part: TopicsSearch) => change({ page: undefined, ...part });
  const isEmpty = list?.totals.topics === 0;
  return (
    <>
      <PageHead title="Topics" summary={list !== undefined && summary(list)}>
        <Needs right="Write" on={ofTopic()}>
          <button type="button" className="button" onClick={() => change({ dialog: "import" })}>
            Import a file
          </button>
        </Needs>
        <Needs right="Create" on={ofTopic()}>
          <button type="button" className="button primary" onClick={() => change({ dialog: "create" })}>
            Create topic
          </button>
        </Needs>
      </PageHead>
      {(!isEmpty || list.totals.internal > 0) && <Filters search={search} totals={list?.totals} onChange={select} />}
      <QueryState query={query} what="topics" />
      {isEmpty ? <FirstTopic /> : list !== undefined && <Topics search={search} list={list} onChange={select} />}
      {search.dialog === "create" && <CreateTopic onClose={() => change({ dialog: undefined })} />}
      <FileImport isOpen={search.dialog === "import"} onClose={() => change({ dialog: undefined })} />
    </>
  );
}

function summary({ totals: { topics, size_bytes, largest, largest_size_bytes } }: TopicList): string {
  if (topics === 0) return "No topics yet. The first one appears here as soon as it exists.";
  const total = `${formatQuantity(topics, "topic holds", "topics hold")} ${formatBytes(size_bytes)}.`;
  if (topics === 1 || size_bytes === 0 || largest === null) return total;
  return `${total} The largest is ${largest}, with ${Math.floor((100 * largest_size_bytes) / size_bytes)}%.`;
}

interface ViewProps {
  search: TopicsSearch;
  onChange: (part: TopicsSearch) => void;
}

function Filters({ search, totals, onChange }: ViewProps & { totals: TopicList["totals"] | undefined }) {
  const counted = (label: string, count?: number) => (count === undefined ? label : `${label} (${formatCount(count)})`);
  const options = [
    [undefined, counted("All", totals?.topics)],
    ["written", counted("Written in 24 h", totals?.written)],
    ["unread", counted("Unread", totals?.unread)],
  ] as const;
  return (
    <div className="controls">
      <Find label="Filter by name" value={search.filter} onChange={(filter) => onChange({ filter })} />
      <Choice label="Show" value={search.show} options={options} onChange={(show) => onChange({ show })} />
      <Check
        label={counted("Show internal topics", totals?.internal)}
        checked={search.internal === "shown"}
        onChange={(checked) => onChange({ internal: checked ? "shown" : undefined })}
      />
    </div>
  );
}

function Topics({ search, list, onChange }: ViewProps & { list: TopicList }) {
  if (list.topics.length === 0) {
    return (
      <Empty onClear={() => onChange({ filter: undefined, show: undefined })}>
        {list.matched === 0 ? "No topics match the filter." : "The list ends before this page."}
      </Empty>
    );
  }
  const { sort, order } = topicOrder(search);
  return (
    <>
      <PartRows
        label="Topics"
        noun="topic"
        pipelineOf={({ pipeline }) => pipeline}
        isUrgent={(topic) => search.filter !== undefined || topic.offline_partitions + topic.under_replicated_partitions > 0}
        columns={topicColumns(list)}
        rows={list.topics}
        rowKey={({ name }) => name}
        marks={({ name }) => ({ "data-topic": name })}
        order={{ sort, descending: order === "desc" }}
        onOrder={(chosen) => onChange({ sort: chosen.sort, order: chosen.descending ? "desc" : "asc" })}
      />
      <p className="footnote">Message counts include aborted and compacted messages.</p>
      <Pager page={{ number: search.page ?? 1, count: Math.ceil(list.matched / TOPICS_PER_PAGE) }} onPage={(page) => onChange({ page })} />
    </>
  );
}
