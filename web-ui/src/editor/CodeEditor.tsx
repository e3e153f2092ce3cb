// The editor for pipelines, scripts and schemas. CodeMirror is loaded when the first one is shown.
import { lazy, type Ref, Suspense } from "react";
import { Loading } from "../parts/Notice";
import type { Position, TextMark } from "./marks";
import type { Vocabulary } from "./vocabulary";

const CodeView = lazy(() => import("./CodeView"));

const KEYS = "Tab indents. To leave the text, press Esc and then Tab.";

export interface CodeEditorProps {
  ref?: Ref<EditorHandle>;
  language: "pipeline" | "javascript" | "text";
  label: string;
  value: string;
  errors: TextMark[];
  warnings?: TextMark[];
  vocabulary?: Vocabulary;
  readOnly?: boolean;
  onChange?: (text: string) => void;
}

/** Both methods focus the editor. */
export interface EditorHandle {
  goTo: (position: Position) => void;
  /** The user can undo it. */
  replaceLine: (line: number, text: string) => void;
}

export function CodeEditor(props: CodeEditorProps) {
  const hint = props.language === "text" ? KEYS : `Ctrl+Space suggests. ${KEYS}`;
  const view = (
    <Suspense fallback={<Loading what="the editor" />}>
      <CodeView {...props} hint={props.readOnly ? "" : hint} />
    </Suspense>
  );
  if (props.readOnly) return view;

  // An id cannot be referred to across a shadow root, so the view repeats both texts for screen readers.
  return (
    <div className="entry whole">
      <b aria-hidden="true">{props.label}</b>
      {view}
      <small aria-hidden="true">{hint}</small>
    </div>
  );
}
