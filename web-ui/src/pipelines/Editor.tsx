// Edits a pipeline's text, checks it while it is typed, and leads to its plan.
import { useMutation, useQuery } from "@tanstack/react-query";
import { useBlocker } from "@tanstack/react-router";
import { type FormEvent, type ReactNode, useRef, useState } from "react";
import { formatQuantity } from "../format";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { Section } from "../parts/Head";
import { Note, ProblemNotice, QueryState } from "../parts/Notice";
import { useSettled } from "../parts/settled";
import { withCode } from "../parts/Todo";
import { Reason } from "../processors/Reason";
import { applyEdit, CodeArea } from "./CodeArea";
import { type Edit, offsetOf, replaceLine } from "./editing";
import { titleOf } from "./flow";
import { PlanDialog } from "./PlanDialog";
import { type Draft, type Preview, previewQuery, putPipeline, type TextError, textErrorsOf } from "./requests";
import { Samples } from "./Samples";

interface EditorProps {
  /** Empty while a new pipeline has no valid name. */
  name: string;
  /** The text to start with. */
  saved: string;
  modules: Draft["modules"];
  isNew: boolean;
  /** Fields above the text. */
  children?: ReactNode;
}

export function Editor({ name, saved, modules, isNew, children }: EditorProps) {
  const [text, setText] = useState(saved);
  const area = useRef<HTMLTextAreaElement>(null);
  const checking = useQuery(previewQuery({ name: useSettled(name), text: useSettled(text), modules }));
  const preview = checking.data?.preview;
  const planning = useMutation({ mutationFn: (draft: Draft) => putPipeline(draft, { dry_run: true }) });
  // Typing goes on during requests. Their answers count only for the text that they were given.
  const isChecked = checking.data?.text === text;
  const isPlanned = planning.variables?.text === text && planning.variables.name === name;
  const refusals = isPlanned ? textErrorsOf(planning.error) : [];
  const errors = refusals.length > 0 ? refusals : (preview?.errors ?? []);
  const areErrorsCurrent = refusals.length > 0 || isChecked;
  const change = (next: string) => {
    setText(next);
    planning.reset();
  };
  const edit = (wanted: Edit) => {
    if (area.current !== null) applyEdit(area.current, wanted);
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
          <CodeArea ref={area} label="Text" text={text} errors={areErrorsCurrent ? errors : []} onChange={change} />
          <div aria-live="polite">
            <Errors errors={errors} text={areErrorsCurrent ? text : null} onEdit={edit} />
            <RejectingSteps steps={preview?.steps ?? []} text={isChecked ? text : null} onEdit={edit} />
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
          {preview !== undefined && <Samples preview={preview} />}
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
  /** Null if the text has changed since the notes were made. They then stay listed, so that the page does not jump. */
  text: string | null;
  onEdit: (edit: Edit) => void;
}

function Errors({ errors, text, onEdit }: NotesProps & { errors: TextError[] }) {
  const noteOf = ({ line, column, message, corrected_line: corrected }: TextError, index: number) => {
    const action = typeof corrected === "string" && (
      <button type="button" className="button" disabled={text === null} onClick={() => onEdit(replaceLine(text ?? "", line, corrected))}>
        Correct line {line}
      </button>
    );
    return (
      <Note key={index} tone="bad" action={action}>
        <p className="wrap" data-error={`${line}:${column}`}>
          <GoTo line={line} column={column} text={text} onEdit={onEdit} /> {withCode(message)}
        </p>
        {typeof corrected === "string" && <pre>{corrected}</pre>}
      </Note>
    );
  };
  return errors.map(noteOf);
}

function RejectingSteps({ steps, text, onEdit }: NotesProps & { steps: Preview["steps"] }) {
  return steps
    .filter(({ rejected }) => rejected.length > 0)
    .map((step) => (
      <Note key={step.index} tone="warn">
        <p className="wrap" data-rejecting={step.line}>
          <GoTo line={step.line} text={text} onEdit={onEdit} /> {titleOf(step)} rejects {formatQuantity(step.rejected.length, "record")} of
          the preview. First reason: <Reason text={step.rejected[0]?.reason} />
        </p>
      </Note>
    ));
}

function GoTo({ line, column, text, onEdit }: NotesProps & { line: number; column?: number }) {
  const show = () => {
    const at = offsetOf(text ?? "", line, column ?? 1);
    onEdit({ from: at, to: at, insert: "", selection: [at, at] });
  };
  return (
    <button type="button" className="name result-key" title="Go to this place" disabled={text === null} onClick={show}>
      Line {line}
      {column !== undefined && `, column ${column}`}:
    </button>
  );
}

interface Place {
  pathname: string;
  search: object;
}

const recipeOf = ({ search }: Place) => ("recipe" in search ? search.recipe : undefined);

/** Another recipe replaces the text. Another time zone does not. */
function losesText({ current, next }: { current: Place; next: Place }): boolean {
  return current.pathname !== next.pathname || recipeOf(current) !== recipeOf(next);
}

function LeaveGuard({ isChanged }: { isChanged: boolean }) {
  const blocker = useBlocker({ shouldBlockFn: losesText, disabled: !isChanged, withResolver: true });
  if (blocker.status !== "blocked") return null;
  return (
    <Dialog title="Discard your changes?" onClose={blocker.reset}>
      <p>The text has changes that are not applied.</p>
      <DialogButtons>
        <button type="button" className="button danger" onClick={blocker.proceed}>
          Discard changes
        </button>
      </DialogButtons>
    </Dialog>
  );
}
