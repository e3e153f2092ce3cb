// Displays keys and values with the searched text highlighted.
// The pieces of a text have no identity other than their position.
// oxlint-disable react/no-array-index-key
import type { Payload } from "../api/records";
import { spans } from "../json/text";
import { excerpt } from "./hits";

const LINE_CHARS_MAX = 300;
const MARKS_MAX = 500;

interface TextProps {
  text: string;
  hit: RegExp | null;
}

export function Highlighted({ text, hit }: TextProps) {
  if (hit === null) return text;
  const pieces = text.split(hit, 2 * MARKS_MAX);
  return (
    <>
      {pieces.map((piece, index) => (index % 2 === 0 ? piece : <mark key={index}>{piece}</mark>))}
      {text.slice(pieces.join("").length)}
    </>
  );
}

/** For a cell that shows about `chars` characters. */
export function Excerpt({ text, hit, chars }: TextProps & { chars: number }) {
  return <Highlighted text={excerpt(text, hit, chars).slice(0, LINE_CHARS_MAX)} hit={hit} />;
}

interface PayloadLineProps {
  payload: Payload;
  /** Stands for null. */
  absent: string;
  hit: RegExp | null;
  chars: number;
}

export function PayloadLine({ payload: { kind, text }, absent, hit, chars }: PayloadLineProps) {
  if (text === "") return <i className="quiet">{kind === "null" ? absent : "empty"}</i>;
  if (kind !== "base64") return <Excerpt text={text} hit={hit} chars={chars} />;
  return (
    <>
      <i className="quiet">base64</i> {text.slice(0, LINE_CHARS_MAX)}
    </>
  );
}

export function ColoredJson({ text, hit }: TextProps) {
  return spans(text).map((span, index) => (
    <span key={index} className={`json-${span.kind}`}>
      <Highlighted text={span.text} hit={hit} />
    </span>
  ));
}
