// Displays keys and values with the searched text highlighted.
// The pieces of a text have no identity other than their position.
// oxlint-disable react/no-array-index-key
import type { Payload } from "../api/records";
import { spans } from "../json/text";
import { cellText, type Column, rowFields } from "./columns";
import { excerpt } from "./hits";
import { splitAtInvisible } from "./invisible";

const LINE_CHARS_MAX = 300;
const MARKS_MAX = 500;

interface TextProps {
  text: string;
  hit: RegExp | null;
}

function Highlighted({ text, hit }: TextProps) {
  if (hit === null) return text;
  const pieces = text.split(hit, 2 * MARKS_MAX);
  return (
    <>
      {pieces.map((piece, index) => (index % 2 === 0 ? piece : <mark key={index}>{piece}</mark>))}
      {text.slice(pieces.join("").length)}
    </>
  );
}

/** Marks what would be invisible, so that different texts look different. A block must be styled to keep its whitespace. */
export function ExactText({ text, hit, isBlock = false }: TextProps & { isBlock?: boolean }) {
  return splitAtInvisible(text, isBlock).map((piece, index) =>
    index % 2 === 0 ? (
      <Highlighted key={index} text={piece} hit={hit} />
    ) : (
      <span key={index} className={piece.startsWith(" ") ? "invisible spaces" : "invisible"}>
        {piece}
      </span>
    ),
  );
}

/** For a cell that shows about `chars` characters. */
function Excerpt({ text, hit, chars }: TextProps & { chars: number }) {
  return <ExactText text={excerpt(text, hit, chars).slice(0, LINE_CHARS_MAX)} hit={hit} />;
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
  if (kind !== "base64") return <Excerpt text={kind === "json" ? oneLine(text) : text} hit={hit} chars={chars} />;
  return (
    <>
      <i className="quiet">base64</i> {text.slice(0, LINE_CHARS_MAX)}
    </>
  );
}

/** The indentation of JSON means nothing, and marks for it would fill the cell. */
function oneLine(json: string): string {
  return json.replace(/[\r\n]\s*/g, " ");
}

interface ValueCellsProps {
  row: { value: Payload };
  columns: Column[];
  /** The space for a value that has none of the columns. */
  valueChars: number;
  hit: RegExp | null;
}

export function ValueCells({ row, columns, valueChars, hit }: ValueCellsProps) {
  if (!columns.some(({ path }) => rowFields(row).has(path))) {
    return (
      <td className="mono under value" colSpan={Math.max(1, columns.length)}>
        <PayloadLine payload={row.value} absent="tombstone" hit={hit} chars={valueChars} />
      </td>
    );
  }
  return columns.map(({ path, chars, isNumeric }) => (
    <td key={path} className={isNumeric ? "mono under num" : "mono under"} data-field={path}>
      <Excerpt text={cellText(oneLine(rowFields(row).get(path) ?? ""))} hit={hit} chars={chars} />
    </td>
  ));
}

export function ColoredJson({ text, hit }: TextProps) {
  return spans(text).map((span, index) => (
    <span key={index} className={`json-${span.kind}`}>
      {span.text.startsWith('"') ? <ExactText text={span.text} hit={hit} isBlock /> : <Highlighted text={span.text} hit={hit} />}
    </span>
  ));
}
