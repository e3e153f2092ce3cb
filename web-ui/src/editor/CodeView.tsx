// Keeps a CodeMirror view in step with React.
//
// The view is in a shadow root. There CodeMirror uses constructed style sheets, while in a document it adds a style element, which
// the Content Security Policy forbids. The design tokens are inherited.
import { setDiagnostics } from "@codemirror/lint";
import { Annotation, Compartment, EditorState } from "@codemirror/state";
import { EditorView, type ViewUpdate } from "@codemirror/view";
import { useEffectEvent, useImperativeHandle, useLayoutEffect, useRef } from "react";
import styles from "../styles/editor.css?inline";
import type { CodeEditorProps } from "./CodeEditor";
import { extensionsFor } from "./extensions";
import { diagnosticsOf, offsetOf } from "./marks";
import { NO_VOCABULARY, vocabularyFacet } from "./vocabulary";

const sheet = new CSSStyleSheet();
sheet.replaceSync(styles);

const settings = new Compartment();
/** Marks a change that the parent has made, and so needs no report of. */
const fromParent = Annotation.define<boolean>();

export default function CodeView(props: CodeEditorProps & { hint: string }) {
  const { ref, language, label, hint, value, errors, warnings, vocabulary = NO_VOCABULARY, readOnly = false, onChange } = props;
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<EditorView>(null);

  const report = useEffectEvent(({ docChanged, transactions, state }: ViewUpdate) => {
    if (docChanged && !transactions.some((change) => change.annotation(fromParent))) onChange?.(state.doc.toString());
  });
  const currentValue = useEffectEvent(() => value);

  useLayoutEffect(() => {
    if (host.current === null) return undefined;

    const root = host.current.shadowRoot ?? host.current.attachShadow({ mode: "open" });
    root.adoptedStyleSheets = [sheet];

    const extensions = [extensionsFor(language, readOnly), settings.of([]), EditorView.updateListener.of((update) => report(update))];
    const view = new EditorView({ state: EditorState.create({ doc: currentValue(), extensions }), parent: root, root });
    view.setTabFocusMode(true);
    editor.current = view;
    return () => view.destroy();
  }, [language, readOnly]);

  // A passive effect could run after the next key, and would then undo it.
  useLayoutEffect(() => {
    const view = editor.current;
    if (view === null) return;

    const text = view.state.toText(value);
    if (!text.eq(view.state.doc)) {
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text }, annotations: fromParent.of(true) });
    }

    const attributes = { "aria-label": label, "aria-description": hint, "aria-invalid": String(errors.length > 0), tabindex: "0" };
    view.dispatch({ effects: settings.reconfigure([EditorView.contentAttributes.of(attributes), vocabularyFacet.of(vocabulary)]) });
    view.dispatch(setDiagnostics(view.state, diagnosticsOf(text, errors, warnings ?? [])));
  });

  useImperativeHandle(ref, () => ({
    goTo(position) {
      const view = editor.current;
      view?.dispatch({ selection: { anchor: offsetOf(view.state.doc, position) }, scrollIntoView: true });
      view?.focus();
    },
    replaceLine(line, insert) {
      const view = editor.current;
      if (view === null) return;

      const { from, to } = view.state.doc.lineAt(offsetOf(view.state.doc, { line }));
      view.dispatch({ changes: { from, to, insert }, selection: { anchor: from + insert.length }, scrollIntoView: true });
      view.focus();
    },
  }));

  return <div ref={host} data-editor={language} />;
}
