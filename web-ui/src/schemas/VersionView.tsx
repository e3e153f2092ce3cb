// One version of a subject: its text or its differences from another version, and its references in both directions.
import { useQuery } from "@tanstack/react-query";
import { useMemo } from "react";
import { formatQuantity } from "../format";
import { ColoredJson } from "../messages/PayloadText";
import { CopyButton } from "../parts/Copy";
import { Section } from "../parts/Head";
import { Note, QueryState } from "../parts/Notice";
import { Time } from "../parts/Time";
import { readableText } from "./describe";
import { diffLines, folded } from "./diff";
import { referencesText } from "./references";
import { referrersQuery, type Version, versionQuery } from "./requests";
import { SubjectLink } from "./SubjectLink";

const COLORED_CHARS_MAX = 50_000;
const CONTEXT_LINES = 6;
const TAGS = { same: "span", removed: "del", added: "ins" } as const;

export function VersionView({ subject, version, compare }: { subject: string; version: number; compare: number | undefined }) {
  const query = useQuery(versionQuery(subject, version));
  const shown = query.data;
  if (shown === undefined) return <QueryState query={query} what={`version ${version}`} />;
  const text = readableText(shown);
  const summary = (
    <>
      Id {shown.id}
      {typeof shown.ts === "number" && (
        <>
          , {shown.deleted === true ? "deleted" : "registered"} <Time millis={shown.ts} />
        </>
      )}
    </>
  );
  return (
    <div className="split version">
      <Section title={`Version ${version}`} summary={summary} actions={<CopyButton text={text} label="Copy the schema" isBare />}>
        {compare === undefined ? (
          <pre data-schema={version}>
            {shown.schemaType === "PROTOBUF" || text.length > COLORED_CHARS_MAX ? text : <ColoredJson text={text} hit={null} />}
          </pre>
        ) : (
          <Comparison key={compare} subject={subject} shown={shown} compare={compare} />
        )}
      </Section>
      <div className="stack">
        <Section title="References">
          {shown.references?.length ? (
            <ul>
              {shown.references.map((reference) => (
                <li key={reference.name} className="wrap">
                  <code>{reference.name}</code>: <SubjectLink subject={reference.subject} version={reference.version} />
                </li>
              ))}
            </ul>
          ) : (
            <p className="quiet">This version uses no other schema.</p>
          )}
        </Section>
        {shown.deleted !== true && <Referrers subject={subject} version={version} />}
      </div>
    </div>
  );
}

/** Two versions can differ in their references alone. */
function comparedText(version: Version): string {
  return `${readableText(version)}\n\n${referencesText(version.references ?? [])}`.trimEnd();
}

/** Always goes from the older version to the newer one. */
function Comparison({ subject, shown, compare }: { subject: string; shown: Version; compare: number }) {
  const query = useQuery(versionQuery(subject, compare));
  const other = query.data;
  const lines = useMemo(() => {
    if (other === undefined) return undefined;
    const [older, newer] = other.version < shown.version ? [other, shown] : [shown, other];
    return folded(diffLines(comparedText(older), comparedText(newer)), CONTEXT_LINES);
  }, [shown, other]);
  if (lines === undefined) return <QueryState query={query} what={`version ${compare}`} />;
  if (lines.every(({ kind }) => kind === "gap")) return <Note>Both versions have the same text and references.</Note>;
  return (
    <>
      <p className="quiet">
        Changes from version {Math.min(compare, shown.version)} to version {Math.max(compare, shown.version)}
      </p>
      <pre className="diff">
        {lines.map((line, index) => {
          const Tag = line.kind === "gap" ? "i" : TAGS[line.kind];
          // Lines have no identity other than their position.
          // oxlint-disable-next-line react/no-array-index-key
          return <Tag key={index}>{line.kind === "gap" ? formatQuantity(line.count, "unchanged line") : line.text}</Tag>;
        })}
      </pre>
    </>
  );
}

function Referrers({ subject, version }: { subject: string; version: number }) {
  const query = useQuery(referrersQuery(subject, version));
  const { versions, more = 0 } = query.data ?? {};
  return (
    <Section title="Referenced by">
      <QueryState query={query} what="the schemas that use this version" />
      {versions?.length === 0 && <p className="quiet">No schema uses this version.</p>}
      <ul>
        {versions?.map((referrer) => (
          <li key={`${referrer.version} ${referrer.subject}`}>
            <SubjectLink {...referrer} />
          </li>
        ))}
        {more > 0 && <li className="quiet">and {formatQuantity(more, "more schema")}</li>}
      </ul>
    </Section>
  );
}
