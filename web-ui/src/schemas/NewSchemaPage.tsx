// The editor for a new subject or a new version. The server checks the schema after each pause in typing.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { type FormEvent, useRef, useState } from "react";
import { ofSubject } from "../access/identity";
import { Needs } from "../access/Needs";
import { isMissing } from "../api/problem";
import { CodeEditor, type EditorHandle } from "../editor/CodeEditor";
import { Choice } from "../parts/Controls";
import { Field } from "../parts/Field";
import { PageHead } from "../parts/Head";
import { NAMES_WITHOUT_URL } from "../parts/Links";
import { ProblemNotice, QueryState } from "../parts/Notice";
import { fieldFinder } from "./declarations";
import { FORMATS, readableText } from "./describe";
import { parseReferences, referencesText } from "./references";
import { type NewSchema, register, type Version, versionQuery } from "./requests";
import { SchemaFile } from "./SchemaFile";
import { useVerdict, Verdict } from "./Verdict";
import "../styles/schemas.css";

const route = getRouteApi("/schemas/-/new");

export function NewSchemaPage() {
  const { subject } = route.useSearch();
  const parent =
    subject === undefined ? (
      <Link to="/schemas">Schemas</Link>
    ) : (
      <Link to="/schemas/$subject" params={{ subject }}>
        {subject}
      </Link>
    );
  return (
    <>
      <PageHead title={subject === undefined ? "New subject" : "New version"} parent={parent} />
      {subject === undefined ? <Editor /> : <NextVersion key={subject} subject={subject} />}
    </>
  );
}

function NextVersion({ subject }: { subject: string }) {
  // A second request could fail, and would then replace the editor.
  const query = useQuery({ ...versionQuery(subject, "latest"), refetchOnWindowFocus: false, refetchOnReconnect: false });
  if (query.data === undefined && !isMissing(query.error)) return <QueryState query={query} what="the latest version" />;
  return <Editor name={subject} latest={query.data} />;
}

function Editor({ name, latest }: { name?: string; latest?: Version }) {
  const navigate = route.useNavigate();
  const queries = useQueryClient();
  const [draft, setDraft] = useState(() => ({
    subject: name ?? "",
    format: latest?.schemaType ?? "AVRO",
    text: latest === undefined ? "" : readableText(latest),
    references: referencesText(latest?.references ?? []),
  }));
  const subject = name ?? draft.subject.trim();
  const references = parseReferences(draft.references);
  const isComplete = !NAMES_WITHOUT_URL.has(subject) && draft.text.trim() !== "" && references !== null;
  const schema: NewSchema = { schema: draft.text, schemaType: draft.format, references };
  const verdict = useVerdict(isComplete ? { subject, schema } : null);
  const editor = useRef<EditorHandle>(null);
  const positionOf = fieldFinder(verdict.isCurrent ? draft.text : "", draft.format);
  const marks = (verdict.check?.reasons ?? []).flatMap(({ path, reason }) => {
    const position = positionOf(path);
    return position === undefined ? [] : { line: position.line, column: position.column, message: reason };
  });
  const registering = useMutation({
    mutationFn: async () => ({ subject, version: (await register(subject, schema)).version }),
    onSuccess: (written) => {
      queries.removeQueries({ queryKey: ["subjects"] });
      queries.removeQueries({ queryKey: ["subject", written.subject], type: "inactive" });
      return navigate({ to: "/schemas/$subject", params: { subject: written.subject }, search: { version: written.version } });
    },
  });
  const edit = (change: Partial<typeof draft>) => {
    if (registering.isError) registering.reset();
    setDraft((before) => ({ ...before, ...change }));
  };
  const submit = (event: FormEvent) => {
    event.preventDefault();
    registering.mutate();
  };
  return (
    <form className="split schema-editor" onSubmit={submit}>
      <div className="stack">
        {name === undefined && (
          <Field label="Subject" hint="For the values of a topic, TOPIC-value. For its keys, TOPIC-key.">
            {(control) => (
              <input {...control} autoCapitalize="off" spellCheck={false} value={draft.subject} onChange={({ target }) => edit({ subject: target.value })} />
            )}
          </Field>
        )}
        <div className="controls">
          <Choice<string> label="Format" value={draft.format} options={FORMATS} onChange={(format) => edit({ format })} />
        </div>
        <SchemaFile onRead={edit} />
        <CodeEditor ref={editor} language="text" label="Schema" value={draft.text} errors={marks} onChange={(text) => edit({ text })} />
        <Field
          label="References"
          hint="Other subjects that the schema uses. One per line, for example shop.Address = address:2"
          error={references === null ? "Write each line as NAME = SUBJECT:VERSION. The version can be latest." : null}
        >
          {(control) => (
            <textarea {...control} rows={2} spellCheck={false} value={draft.references} onChange={({ target }) => edit({ references: target.value })} />
          )}
        </Field>
      </div>
      <div className="stack verdict">
        <Verdict {...verdict} positionOf={positionOf} onShow={(position) => editor.current?.goTo(position)} />
        {registering.isError && <ProblemNotice error={registering.error} title="Could not register the schema" />}
        <div className="controls">
          <Needs right="Write" on={ofSubject(verdict.subject)}>
            <button type="submit" className="button primary" disabled={!verdict.allowsRegistration || registering.isPending}>
              Register
            </button>
          </Needs>
        </div>
      </div>
    </form>
  );
}
