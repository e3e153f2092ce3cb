// The settings of a sink's target.
import { Fragment, type ReactNode } from "react";
import { formatDuration, formatQuantity } from "../format";
import { Section } from "../parts/Head";
import type { Status } from "./requests";

export function Settings({ status }: { status: Status }) {
  return (
    <Section title="Settings">
      <dl className="facts">
        {facts(status).map(([name, value]) => (
          <Fragment key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </Fragment>
        ))}
      </dl>
      <p className="footnote">
        To change them, edit the sink's file and run <code>millstream apply</code>.
      </p>
    </Section>
  );
}

type Fact = [name: string, value: ReactNode];

function facts({ http, postgres, files }: Status): Fact[] {
  if (http) {
    return [
      ["Request", code(`${http.method} ${http.path}`)],
      ...Object.entries(http.parameters).map(([name, expression]): Fact => [`Parameter ${name}`, code(expression)]),
      ["Concurrency", formatQuantity(http.concurrency, "request")],
      ["Timeout", formatDuration(http.timeout_ms)],
      ["Give up after", formatDuration(http.give_up_after_ms)],
    ];
  }
  if (postgres) {
    return [
      ["Table", code(postgres.table)],
      ["Upsert", postgres.upsert.length > 0 ? code(postgres.upsert.join(", ")) : "No, each record adds a row"],
    ];
  }
  if (files) {
    return [
      ["Prefix", code(files.prefix)],
      ["Every", formatDuration(files.every_ms)],
    ];
  }
  return [];
}

function code(text: string) {
  return <code>{text}</code>;
}
