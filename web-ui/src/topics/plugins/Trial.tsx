// Shows what the chosen plugins do with the topic's latest records, or with a typed one.
import type { UseQueryResult } from "@tanstack/react-query";
import { formatCount, formatQuantity } from "../../format";
import { Choice } from "../../parts/Controls";
import { Field } from "../../parts/Field";
import { Section } from "../../parts/Head";
import { Empty, Note, ProblemNotice } from "../../parts/Notice";
import { printedText } from "../../processors/printed";
import { Differences, differencesOf } from "./Differences";
import { type Draft, hasScript, isEmpty, type TrialRequest } from "./draft";
import type { Outcome } from "./requests";
import { failuresOf, TestedRows } from "./TestedRows";

/** The key and the value are examples until they are typed. */
export interface Sample {
  source: "stored" | "typed";
  key?: string;
  value?: string;
}

const SOURCES = [
  ["stored", "Latest records"],
  ["typed", "A typed record"],
] as const;

interface TrialProps {
  topic: string;
  draft: Draft;
  bound: Draft;
  sample: Sample;
  onSample: (sample: Sample) => void;
  query: UseQueryResult<Outcome>;
  isCurrent: boolean;
}

export function Trial({ topic, draft, bound, sample, onSample, query, isCurrent }: TrialProps) {
  if (isEmpty(draft)) {
    return (
      <Section title="Test">
        <Empty>Choose a plugin or write one, and see here what it does with this topic's records. Nothing changes until you bind it.</Empty>
      </Section>
    );
  }

  const again = (
    <button type="button" className="button" onClick={() => void query.refetch()}>
      Test again
    </button>
  );

  return (
    <Section title="Test" summary={isCurrent ? "Nothing is written." : "Testing…"} actions={again}>
      <Choice label="Records to test" value={sample.source} options={SOURCES} onChange={(source) => onSample({ ...sample, source })} />
      {sample.source === "typed" && <TypedRecord draft={draft} sample={sample} onSample={onSample} />}
      <div data-trial={isCurrent ? "current" : "stale"}>
        {query.isLoading && hasScript(draft) && <Note>For its first script, a node compiles the JavaScript interpreter, which takes some seconds.</Note>}
        {query.isError && <ProblemNotice error={query.error} title="Could not test the plugins" />}
        {query.isSuccess && <Results topic={topic} outcome={query.data} differences={differencesOf(query.data, draft, bound)} />}
      </div>
    </Section>
  );
}

function textsOf({ key, value }: Sample, draft: Draft): { key: string; value: string } {
  const exampleKey = draft.key_serde.kind === "none" ? "acme:1" : '"acme:1"';
  return { key: key ?? exampleKey, value: value ?? '{"amount": 12}' };
}

export function recordsOf(sample: Sample, draft: Draft): TrialRequest["records"] {
  if (sample.source === "stored") return undefined;

  const { key, value } = textsOf(sample, draft);
  return [{ key: key || null, value: value || null }];
}

function TypedRecord({ draft, sample, onSample }: Pick<TrialProps, "draft" | "sample" | "onSample">) {
  const { key, value } = textsOf(sample, draft);

  return (
    <div className="form">
      <Field label="Key" hint={draft.key_serde.kind === "none" ? "Text" : "JSON, so a string needs quotes"}>
        {(control) => (
          <textarea {...control} placeholder="null" rows={1} spellCheck={false} value={key} onChange={(event) => onSample({ ...sample, key: event.target.value })} />
        )}
      </Field>
      <Field label="Value" hint={draft.value_serde.kind === "none" ? "Text" : "JSON"}>
        {(control) => (
          <textarea {...control} placeholder="null" rows={6} spellCheck={false} value={value} onChange={(event) => onSample({ ...sample, value: event.target.value })} />
        )}
      </Field>
    </div>
  );
}

function Results({ topic, outcome, differences }: { topic: string; outcome: Outcome; differences: string[] }) {
  const { errors, records, logs } = outcome;
  const failed = records.filter((record) => failuresOf(record).length > 0).length;

  return (
    <>
      {errors.length > 0 && <Empty>No record was tested, because a plugin does not start. Its error is below its field.</Empty>}
      {errors.length === 0 && records.length === 0 && <Empty>The topic has no records. Select “A typed record” to test a write.</Empty>}
      {records.length > 0 && (
        <p role="status">
          {formatQuantity(records.length, "record")} tested
          {failed > 0 && <b className="bad">, {formatCount(failed)} failed</b>}
          {differences.length > 0 && <b>, {formatCount(differences.length)} changed by a serde</b>}
          {failed === 0 && differences.length === 0 && ", none failed"}.
        </p>
      )}
      <Differences outcome={outcome} differences={differences} />
      {logs.length > 0 && (
        <div>
          <h3>Printed</h3>
          <pre tabIndex={0} data-printed={logs.length}>
            {printedText(logs)}
          </pre>
        </div>
      )}
      {records.length > 0 && <TestedRows topic={topic} records={records} />}
    </>
  );
}
