// A text area with line numbers, marked errors and indentation.
//
// The text area lies over a copy of its text that wraps in the same way. The copy has the numbers and the marks, and gives both
// their height, so there is no scrolling to keep in step.
import { type KeyboardEvent, type Ref, useId, useRef } from "react";
import { type Edit, markedLines, newLine, type Piece, type Position, shiftLines } from "./editing";
import "../styles/code.css";

const MODIFIERS = new Set(["Shift", "Control", "Alt", "Meta"]);

interface CodeAreaProps {
  ref: Ref<HTMLTextAreaElement>;
  label: string;
  text: string;
  errors: Position[];
  onChange: (text: string) => void;
}

export function CodeArea({ ref, label, text, errors, onChange }: CodeAreaProps) {
  const id = useId();
  // Somebody who only tabs through the page must get past the text.
  const tabIndents = useRef(false);
  const onKeyDown = (event: KeyboardEvent<HTMLTextAreaElement>) => {
    const { key, shiftKey, ctrlKey, altKey, metaKey, currentTarget: area } = event;
    if (key !== "Tab" && !MODIFIERS.has(key)) tabIndents.current = key !== "Escape";
    if (ctrlKey || altKey || metaKey || event.nativeEvent.isComposing) return;
    if (key !== "Enter" && !(key === "Tab" && tabIndents.current)) return;
    event.preventDefault();
    const { value, selectionStart: start, selectionEnd: end } = area;
    applyEdit(area, key === "Enter" ? newLine(value, start, end) : shiftLines(value, start, end, shiftKey ? "out" : "in"));
  };
  return (
    <div className="entry">
      <label htmlFor={id}>{label}</label>
      <div className="code editable">
        <div aria-hidden="true">
          <NumberedLines text={text} errors={errors} />
        </div>
        <textarea
          ref={ref}
          id={id}
          value={text}
          aria-describedby={`${id}-keys`}
          aria-invalid={errors.length > 0 || undefined}
          autoCapitalize="off"
          autoComplete="off"
          autoCorrect="off"
          spellCheck={false}
          onChange={(event) => onChange(event.target.value)}
          onKeyDown={onKeyDown}
          onClick={() => {
            tabIndents.current = true;
          }}
          onBlur={() => {
            tabIndents.current = false;
          }}
        />
      </div>
      <small id={`${id}-keys`}>Tab and Shift+Tab indent. To leave the text, press Esc and then Tab.</small>
    </div>
  );
}

/** Edits as typing does, so that the text area reports the change and can undo it. */
export function applyEdit(area: HTMLTextAreaElement, { from, to, insert, selection }: Edit): void {
  area.focus();
  if (area.value.slice(from, to) !== insert) {
    area.setSelectionRange(from, to);
    // The deprecated command is the only way to add to the browser's undo history.
    if (!document.execCommand(insert === "" ? "delete" : "insertText", false, insert)) {
      area.setRangeText(insert, from, to);
      area.dispatchEvent(new Event("input", { bubbles: true }));
    }
  }
  area.setSelectionRange(...selection);
}

/** Goes into a `.code`. */
export function NumberedLines({ text, errors }: { text: string; errors: Position[] }) {
  return markedLines(text, errors).map(lineOf);
}

function lineOf(pieces: Piece[], index: number) {
  return (
    <div key={index} className={pieces.length > 1 ? "row faulty" : "row"} data-line={index + 1}>
      {pieces.map(pieceOf)}
    </div>
  );
}

function pieceOf({ text, isMarked }: Piece, index: number) {
  return isMarked ? <mark key={index}>{text}</mark> : text;
}
