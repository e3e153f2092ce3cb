// A subject: its settings, and one version with its text and references.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { ofSubject } from "../access/identity";
import { Needs } from "../access/Needs";
import { formatQuantity } from "../format";
import { PageHead } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { Note, QueryState } from "../parts/Notice";
import { ChangeLevel } from "./ChangeLevel";
import { DeleteSchema } from "./DeleteSchema";
import { formatName } from "./describe";
import type { Subject } from "./queries";
import { subjectQuery } from "./requests";
import type { SubjectSearch } from "./search";
import { VersionView } from "./VersionView";
import "../styles/schemas.css";

const route = getRouteApi("/schemas/$subject");

export function SubjectPage() {
  const { subject } = route.useParams();
  const navigate = route.useNavigate();
  const query = useQuery(subjectQuery(subject));
  const { all = [], live = [], summary } = query.data ?? {};
  const isDeleted = live.length === 0;
  const leave = () => void navigate({ to: "/schemas" });
  return (
    <>
      <PageHead title={subject} parent={<Link to="/schemas">Schemas</Link>} summary={summary && <Summary summary={summary} count={live.length} />}>
        {summary !== undefined && <ChangeLevel subject={subject} level={summary.level} />}
        {all.length > 0 && (
          <>
            <DeleteSchema subject={subject} isPermanent={isDeleted} onGone={leave} />
            <Needs right="Write" on={ofSubject(subject)}>
              <Link to="/schemas/-/new" search={{ subject }} className="button primary">
                New version
              </Link>
            </Needs>
          </>
        )}
      </PageHead>
      <QueryState query={query} what="the subject">
        <Link to="/schemas" className="button">
          Show all subjects
        </Link>
      </QueryState>
      {all.length > 0 && isDeleted && <Note>This subject is deleted. Its messages can still be decoded. A new version brings it back.</Note>}
      {all.length > 0 && <Versions subject={subject} all={all} live={live} />}
    </>
  );
}

function Summary({ summary: { format, level, mode, topic }, count }: { summary: Subject; count: number }) {
  return (
    <>
      {formatName(format)}, {formatQuantity(count, "version")}. Compatibility <b>{level}</b>, mode <b>{mode}</b>.{" "}
      {topic !== null && (
        <>
          Topic: <TopicLink topic={topic} />.
        </>
      )}
    </>
  );
}

function Versions({ subject, all, live }: { subject: string; all: number[]; live: number[] }) {
  const { version = live.at(-1) ?? all.at(-1) ?? 1, compare }: SubjectSearch = route.useSearch();
  const navigate = route.useNavigate();
  const change = (part: SubjectSearch) => void navigate({ search: (before) => ({ ...before, ...part }), resetScroll: false });
  const isLive = new Set(live);
  const options = all.toReversed().map((number) => (
    <option key={number} value={number}>
      {number}
      {number === live.at(-1) && " (latest)"}
      {!isLive.has(number) && " (deleted)"}
    </option>
  ));
  return (
    <>
      <div className="controls">
        <label className="field">
          Version
          <select value={version} onChange={({ target }) => change({ version: Number(target.value) })}>
            {!all.includes(version) && <option>{version}</option>}
            {options}
          </select>
        </label>
        {all.length > 1 && (
          <>
            <label className="field">
              Compare with
              <select value={compare ?? ""} onChange={({ target }) => change({ compare: Number(target.value) || undefined })}>
                <option value="">none</option>
                {options}
              </select>
            </label>
            {all.includes(version) && (
              <DeleteSchema
                key={version}
                subject={subject}
                version={version}
                isPermanent={!isLive.has(version)}
                onOpen={() => change({ version })}
                onGone={() => change({ version: undefined, compare: undefined })}
              />
            )}
          </>
        )}
      </div>
      <VersionView key={version} subject={subject} version={version} compare={compare} />
    </>
  );
}
