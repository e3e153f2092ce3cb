// Edits a pipeline's text, checks it while it is typed, and leads to its plan.
import { useMutation, useQuery } from "@tanstack/react-query";
import { type FormEvent, type ReactNode, type RefObject, useRef, useState } from "react";
import { CodeEditor, type EditorHandle } from "../editor/CodeEditor";
import { LeaveGuard } from "../editor/LeaveGuard";
import type { Position } from "../editor/marks";
import { Section } from "../parts/Head";
import { Empty, Note, ProblemNotice, QueryState } from "../parts/Notice";
import { useSettled } from "../parts/settled";
import { withCode } from "../parts/Todo";
import { Reason } from "../processors/Reason";
import { nameInFile } from "./fileName";
import { titleOf } from "./flow";
import { PlanDialog } from "./PlanDialog";
import { countRejected, rejectionMarks } from "./rejections";
import { type Draft, type Preview, previewQuery, putPipeline, type TextError, textErrorsOf } from "./requests";
import { Samples } from "./Samples";
import { useVocabulary } from "./vocabulary";

const SCRIPT = /\bexport\s+default\b/;

interface EditorProps {
  /** Empty while a new pipeline has no valid name. */
  name: string;
  /** The text to start with. */
  saved: string;
  modules: Draft["modules"];
  isNew: boolean;
  /** Fields above the text. */
  children?: ReactNode;
  /** Gets the pipeline's name when the text becomes a whole file, or that file's name changes. */
  onName?: (name: string) => void;
}

export function Editor({ name, saved, modules, isNew, children, onName }: EditorProps) {
  const [text, setText] = useState(saved);
  const editor = useRef<EditorHandle>(null);
  const checking = useQuery(previewQuery({ name: useSettled(name), text: useSettled(text), modules }));
  const preview = checking.data?.preview;

  // Half-typed code has errors most of the time, and its author still needs the records.
  const [valid, setValid] = useState<typeof checking.data>();
  if (preview?.errors.length === 0 && valid !== checking.data) setValid(checking.data);
  const vocabulary = useVocabulary(text, valid?.preview);

  const isFirstScript = SCRIPT.test(text) && !SCRIPT.test(valid?.text ?? "");
  const isCompiling = useSettled(checking.isFetching) && checking.isFetching && isFirstScript;

  const planning = useMutation({ mutationFn: (draft: Draft) => putPipeline(draft, { dry_run: true }) });
  // Typing goes on during requests. Their answers count only for the text that they were given.
  const isChecked = checking.data?.text === text;
  const isPlanned = planning.variables?.text === text && planning.variables.name === name;
  const refusals = isPlanned ? textErrorsOf(planning.error) : [];
  const errors = refusals.length > 0 ? refusals : (preview?.errors ?? []);
  const areErrorsCurrent = refusals.length > 0 || isChecked;
  const change = (next: string) => {
    const named = nameInFile(next);
    if (named !== undefined && named !== nameInFile(text)) onName?.(named);

    setText(next);
    planning.reset();
  };
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (!planning.isPending) planning.mutate({ name, text, modules });
  };
  return (
    <>
      <div className="split even" data-preview={isChecked ? "current" : "stale"}>
        <form className="draft" onSubmit={submit}>
          {children}
          <CodeEditor
            ref={editor}
            language="pipeline"
            label="Text"
            value={text}
            errors={areErrorsCurrent ? errors : []}
            warnings={isChecked ? preview?.steps.flatMap(rejectionMarks) : []}
            vocabulary={vocabulary}
            onChange={change}
          />
          <div aria-live="polite">
            <Errors errors={errors} isCurrent={areErrorsCurrent} editor={editor} />
            <RejectingSteps steps={preview?.steps ?? []} isCurrent={isChecked} editor={editor} />
          </div>
          {isPlanned && planning.isError && refusals.length === 0 && (
            <ProblemNotice error={planning.error} title="Could not plan the pipeline" />
          )}
          <p className="controls">
            <button type="submit" className="button primary" aria-disabled={planning.isPending}>
              Review the plan
            </button>
            {refusals.length > 0 && <span className="bad" role="alert">Correct the errors first.</span>}
          </p>
        </form>
        <Section title="Preview" summary="The latest input records after each step. Nothing is written.">
          <QueryState query={checking} what="the preview" />
          {isCompiling && <Note>Starting the script. For its first one, a node compiles the JavaScript interpreter, which takes some seconds.</Note>}
          {preview !== undefined && preview.errors.length > 0 && (
            <Empty>{valid === undefined ? "Records appear when the text has no errors." : "This preview is of the last text without errors."}</Empty>
          )}
          {valid !== undefined && <Samples preview={valid.preview} />}
        </Section>
      </div>
      {isPlanned && planning.isSuccess && (
        <PlanDialog draft={planning.variables} plan={planning.data} isNew={isNew} onClose={() => planning.reset()} />
      )}
      <LeaveGuard isChanged={text !== saved} />
    </>
  );
}

interface NotesProps {
  /** False if the text has changed since the notes were made. They then stay listed, so that the page does not jump. */
  isCurrent: boolean;
  editor: RefObject<EditorHandle | null>;
}

function Errors({ errors, isCurrent, editor }: NotesProps & { errors: TextError[] }) {
  const noteOf = ({ line, column, message, corrected_line: corrected }: TextError, index: number) => {
    const action = typeof corrected === "string" && (
      <button type="button" className="button" disabled={!isCurrent} onClick={() => editor.current?.replaceLine(line, corrected)}>
        Correct line {line}
      </button>
    );
    return (
      <Note key={index} tone="bad" action={action}>
        <p className="wrap" data-error={`${line}:${column}`}>
          <GoTo line={line} column={column} isCurrent={isCurrent} editor={editor} /> {withCode(message)}
        </p>
        {typeof corrected === "string" && <pre>{corrected}</pre>}
      </Note>
    );
  };
  return errors.map(noteOf);
}

function RejectingSteps({ steps, isCurrent, editor }: NotesProps & { steps: Preview["steps"] }) {
  return steps.map((step) => {
    const [first] = rejectionMarks(step);
    if (first === undefined) return null;

    return (
      <Note key={step.index} tone="warn">
        <p className="wrap" data-rejecting={step.line}>
          <GoTo line={first.line} isCurrent={isCurrent} editor={editor} /> {titleOf(step)} rejects{" "}
          {countRejected(step.rejected)} of the preview. First reason: <Reason text={first.message} />
        </p>
      </Note>
    );
  });
}

function GoTo({ line, column, isCurrent, editor }: NotesProps & Position) {
  const show = () => editor.current?.goTo({ line, column });
  return (
    <button type="button" className="name result-key" title="Go to this place" disabled={!isCurrent} onClick={show}>
      Line {line}
      {column !== undefined && `, column ${column}`}:
    </button>
  );
}
