// The list of subjects. The server filters it and splits it into pages.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { serverUrl } from "../api/client";
import { formatQuantity } from "../format";
import { Check, Find } from "../parts/Controls";
import { Starts } from "../parts/Copy";
import { PageHead } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { Empty, QueryState } from "../parts/Notice";
import { Pager } from "../parts/Pager";
import { type Column, Rows } from "../parts/Rows";
import { formatName } from "./describe";
import type { Subject } from "./queries";
import { PAGE_SUBJECTS, subjectsQuery } from "./requests";
import type { SubjectsSearch } from "./search";
import { SubjectLink } from "./SubjectLink";

const route = getRouteApi("/schemas");

const COLUMNS: Column<Subject>[] = [
  {
    header: "Subject",
    cell: ({ name, deleted }) => (
      <>
        <SubjectLink subject={name} className="name" /> {deleted && <span className="quiet">deleted</span>}
      </>
    ),
  },
  { header: "Format", cell: ({ format }) => formatName(format) },
  { header: "Latest version", className: "num under", before: "Version", cell: ({ latest_version }) => latest_version },
  { header: "Compatibility", className: "under", cell: ({ level }) => level },
  { header: "Mode", className: "under", cell: ({ mode }) => mode },
  { header: "Topic", className: "wide", cell: ({ topic }) => (topic === null ? "–" : <TopicLink topic={topic} />) },
];

export function SubjectsPage() {
  const search: SubjectsSearch = route.useSearch();
  const { filter, deleted, page = 1 } = search;
  const navigate = route.useNavigate();
  const query = useQuery(subjectsQuery(search));
  const list = query.data;
  const change = (part: SubjectsSearch) =>
    void navigate({ search: (before) => ({ ...before, page: undefined, ...part }), replace: true, resetScroll: false });
  return (
    <>
      <PageHead title="Schemas" summary={list && `${formatQuantity(list.matched, filter === undefined ? "subject" : "matching subject")}.`}>
        <Needs right="Write" on={ofTopic()}>
          <Link to="/schemas/-/new" className="button primary">
            Create a subject
          </Link>
        </Needs>
      </PageHead>
      <div className="controls">
        <Find label="Filter by name" value={filter} onChange={(text) => change({ filter: text })} />
        <Check label="Show deleted" checked={deleted === "shown"} onChange={(is) => change({ deleted: is ? "shown" : undefined })} />
      </div>
      <QueryState query={query} what="subjects" />
      {list?.subjects.length === 0 &&
        (filter === undefined && page === 1 ? <FirstSubject /> : <Empty onClear={() => change({ filter: undefined })}>No subjects match.</Empty>)}
      {list !== undefined && list.subjects.length > 0 && (
        <>
          <Rows label="Subjects" columns={COLUMNS} rows={list.subjects} rowKey={({ name }) => name} marks={({ name }) => ({ "data-subject": name })} />
          <Pager page={{ number: page, count: Math.ceil(list.matched / PAGE_SUBJECTS) }} onPage={(number) => change({ page: number })} />
        </>
      )}
    </>
  );
}

function FirstSubject() {
  const write = {
    title: "Register a schema",
    text: "A subject holds the versions of an Avro, Protobuf or JSON schema. The subject orders-value describes the values of the topic orders.",
    action: (
      <Link to="/schemas/-/new" className="button">
        Paste a schema
      </Link>
    ),
  };
  const connect = {
    title: "Connect a client",
    text: "Serializers for Confluent's Schema Registry register their schemas here.",
    command: `schema.registry.url=${serverUrl("/").replace(/\/$/, "")}`,
  };
  return <Starts starts={[write, connect]} />;
}
