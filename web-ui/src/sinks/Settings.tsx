// The settings of a sink's requests.
import { Fragment } from "react";
import { formatDuration, formatQuantity } from "../format";
import { Section } from "../parts/Head";
import type { Status } from "./requests";

export function Settings({ status: { http } }: { status: Status }) {
  return (
    <Section title="Settings">
      <dl className="facts">
        <dt>Request</dt>
        <dd>
          <code>
            {http.method} {http.path}
          </code>
        </dd>
        {Object.entries(http.parameters).map(([name, expression]) => (
          <Fragment key={name}>
            <dt>Parameter {name}</dt>
            <dd>
              <code>{expression}</code>
            </dd>
          </Fragment>
        ))}
        <dt>Concurrency</dt>
        <dd>{formatQuantity(http.concurrency, "request")}</dd>
        <dt>Timeout</dt>
        <dd>{formatDuration(http.timeout_ms)}</dd>
        <dt>Give up after</dt>
        <dd>{formatDuration(http.give_up_after_ms)}</dd>
      </dl>
      <p className="footnote">
        To change them, edit the sink's file and run <code>millstream apply</code>.
      </p>
    </Section>
  );
}
