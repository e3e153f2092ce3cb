// The page of a source: its faults, request counts and settings, and its deletion.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { formatCount } from "../format";
import { PageHead, Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { Note, QueryState } from "../parts/Notice";
import { Time } from "../parts/Time";
import { withCode } from "../parts/Todo";
import { StateBadge } from "../processors/StateBadge";
import "../styles/pipelines.css";
import { Deletion } from "./Deletion";
import { type Source, stateOf } from "./queries";
import { statusQuery } from "./requests";

const route = getRouteApi("/sources/$source");

export function SourcePage() {
  const { source: name } = route.useParams();
  const query = useQuery(statusQuery(name));
  const { data: source } = query;

  return (
    <>
      <PageHead
        title={name}
        parent={<Link to="/pipelines">Pipelines</Link>}
        documentTitle={[name, "Sources"]}
        summary={source && <Summary source={source} />}
      />
      <QueryState query={query} what="the source">
        <Link className="button" to="/pipelines">
          All pipelines and sources
        </Link>
      </QueryState>
      {source !== undefined && (
        <>
          <Faults source={source} />
          <div className="split even">
            <Requests source={source} />
            <Settings source={source} />
          </div>
          <Deletion name={name} />
        </>
      )}
    </>
  );
}

function Summary({ source }: { source: Source }) {
  return (
    <>
      Version {source.version} of this source is <StateBadge state={stateOf(source)} />.
      {source.owner !== null && ` It writes as ${source.owner}.`}
    </>
  );
}

function Faults({ source: { faults, missing_nodes: missing } }: { source: Source }) {
  return (
    <>
      {faults.map(({ node, detail }) => (
        <Note key={`${node} ${detail}`} tone="bad" role="alert">
          <b>The source fails on node {node}:</b> <span className="wrap">{withCode(detail)}</span>
        </Note>
      ))}
      {missing.length > 0 && (
        <Note tone="warn">
          {missing.length === 1 ? "Node" : "Nodes"} {missing.join(", ")} did not answer, so the counts and faults are incomplete.
        </Note>
      )}
    </>
  );
}

function Requests({ source: { requests, last_stored_ms: lastStored, last_failure: lastFailure } }: { source: Source }) {
  return (
    <Section title="Requests" summary="Since each node started.">
      <dl className="facts" data-stored={requests.stored} data-unverified={requests.unverified}>
        <dt>Stored</dt>
        <dd>{formatCount(requests.stored)}</dd>
        <dt>Rejected</dt>
        <dd>{formatCount(requests.rejected)}</dd>
        <dt>Unverified</dt>
        <dd>{formatCount(requests.unverified)}</dd>
        <dt>Too large</dt>
        <dd>{formatCount(requests.too_large)}</dd>
        <dt>Failed</dt>
        <dd>{formatCount(requests.failed)}</dd>
        <dt>Last stored</dt>
        <dd>{lastStored === null ? "none" : <Time millis={lastStored} />}</dd>
        <dt>Last failure</dt>
        <dd>
          {lastFailure === null ? "none" : <Time millis={lastFailure.time_ms} />}
          {lastFailure !== null && <p className="wrap">{withCode(lastFailure.reason)}</p>}
        </dd>
      </dl>
      <p className="footnote">Rejected requests become dead letters. Unverified requests have a missing or wrong signature or token.</p>
    </Section>
  );
}

function Settings({ source: { path, verify, connection, key, to, dead_letter_topic: deadLetters } }: { source: Source }) {
  return (
    <Section title="Settings">
      <dl className="facts">
        <dt>Request</dt>
        <dd>
          <code>POST {path}</code>
        </dd>
        <dt>Verify</dt>
        <dd>{verify}</dd>
        <dt>Connection</dt>
        <dd className="wrap">{connection}</dd>
        <dt>Key</dt>
        <dd>{key === null ? "none" : <code>{key}</code>}</dd>
        <dt>Topic</dt>
        <dd>
          <TopicLink topic={to} />
        </dd>
        <dt>Dead letters</dt>
        <dd>
          <TopicLink topic={deadLetters} />
        </dd>
      </dl>
      <p className="footnote">
        To change them, edit the source's file and run <code>millstream apply</code>.
      </p>
    </Section>
  );
}
