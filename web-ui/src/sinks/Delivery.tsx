// The drawing of a sink: its topic, the sink, its connection, and the topic for replies.
import { formatCount } from "../format";
import { Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import type { Status } from "./requests";

export function Delivery({ status }: { status: Status }) {
  const { name, from, connection, to, lag, delivered, rejected, http } = status;

  return (
    <Section title="Delivery">
      <ol className="steps">
        <li>
          <div className="topic">
            <TopicLink topic={from} className="name" />
          </div>
        </li>
        <li>
          <div className="down">lag {formatCount(lag)}</div>
          <div className="step" data-delivered={delivered} data-rejected={rejected}>
            <b className="wrap">sink {name}</b>
            <p className="quiet">
              {formatCount(delivered)} delivered, {formatCount(rejected)} rejected
            </p>
          </div>
        </li>
        <li>
          <div className="down mono wrap">{target(status)}</div>
          <div className="step">
            <b className="wrap">connection {connection}</b>
          </div>
        </li>
        {to !== null && (
          <li>
            <div className="down wrap">
              Each record, with the answer as <code>{http?.reply_as}</code>
            </div>
            <div className="topic">
              <TopicLink topic={to} className="name" />
            </div>
          </li>
        )}
      </ol>
    </Section>
  );
}

function target({ http, postgres, files }: Status): string {
  if (http) return `${http.method} ${http.path}`;
  if (postgres) return `table ${postgres.table}`;
  return files ? `files in ${files.prefix}/` : "";
}
