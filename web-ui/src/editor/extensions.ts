// Chooses CodeMirror's parts and keys.
import { acceptCompletion, autocompletion, closeBrackets, closeBracketsKeymap, selectedCompletion } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap, indentWithTab, insertNewlineAndIndent } from "@codemirror/commands";
import { bracketMatching, indentOnInput, syntaxHighlighting } from "@codemirror/language";
import { lintGutter } from "@codemirror/lint";
import { EditorState, type Extension, Prec } from "@codemirror/state";
import { EditorView, highlightSpecialChars, keymap, lineNumbers, tooltips } from "@codemirror/view";
import { classHighlighter } from "@lezer/highlight";
import type { CodeEditorProps } from "./CodeEditor";
import { LANGUAGES } from "./languages";
import { wrapping } from "./wrapping";

const KEYS_OF_TABBING = new Set(["Tab", "Shift", "Control", "Alt", "Meta"]);
/** On a phone, the navigation covers the bottom of the window. */
const BOTTOM_BAR_PX = 64;

export function extensionsFor(language: CodeEditorProps["language"], readOnly: boolean): Extension {
  const viewing = [LANGUAGES[language], syntaxHighlighting(classHighlighter), lineNumbers(), highlightSpecialChars(), wrapping];
  if (readOnly) return [viewing, EditorState.readOnly.of(true), EditorView.editable.of(false)];

  return [
    viewing,
    lintGutter(),
    history(),
    indentOnInput(),
    bracketMatching(),
    closeBrackets(),
    EditorView.cursorScrollMargin.of({ x: 5, y: BOTTOM_BAR_PX }),
    tooltips({ tooltipSpace: () => ({ top: 0, left: 0, right: document.documentElement.clientWidth, bottom: innerHeight - BOTTOM_BAR_PX }) }),
    tabbing,
    EditorView.domEventHandlers({ beforeinput: typeOverSelection }),
    Prec.highest(keymap.of([{ key: "Enter", run: newLineAfterWholeWord }])),
    autocompletion({ icons: false, filterStrict: true, interactionDelay: 0 }),
    keymap.of([
      ...closeBracketsKeymap,
      ...defaultKeymap,
      ...historyKeymap,
      { key: "Tab", run: acceptCompletion },
      indentWithTab,
      // Esc is the way out of the text, so it must not close a dialog around it.
      { key: "Escape", run: () => true },
    ]),
  ];
}

/** Tab indents only after a click or a key, so that somebody who tabs through the page gets past the text. */
const tabbing = EditorView.domEventObservers({
  keydown({ key }, view) {
    if (!KEYS_OF_TABBING.has(key)) view.setTabFocusMode(key === "Escape");
  },
  mousedown: (_, view) => view.setTabFocusMode(false),
  blur: (_, view) => view.setTabFocusMode(true),
});

/** Chromium would keep the color of the replaced text in a style attribute, which the Content Security Policy forbids. */
function typeOverSelection({ inputType, data }: InputEvent, view: EditorView): boolean {
  const { from, to, empty } = view.state.selection.main;
  if (inputType !== "insertText" || data === null || empty) return false;

  const insert = () => view.state.update(view.state.replaceSelection(data), { userEvent: "input.type", scrollIntoView: true });
  const isHandled = view.state.facet(EditorView.inputHandler).some((handler) => handler(view, from, to, data, insert));
  if (!isHandled) view.dispatch(insert());
  return true;
}

/** Accepting a suggestion that is already typed would swallow the key. */
function newLineAfterWholeWord(view: EditorView): boolean {
  const suggestion = selectedCompletion(view.state);
  if (suggestion === null || suggestion.apply !== undefined) return false;

  const before = view.state.sliceDoc(0, view.state.selection.main.head);
  return before.endsWith(suggestion.label) && insertNewlineAndIndent(view);
}
