// Headers as lines of text. Reading a line gives exactly the header that it was written from, so an edit changes nothing else.
//
//   trace: 7
//   parent: (null)
//   id: /w== (base64)
//   "a:b": " two\r\nlines " (escaped)
import type { RecordHeader } from "../api/records";
import { jsonError, stringOf } from "../json/text";

const NULL_MARK = "(null)";
const LINE = /^\s*("(?:[^"\\]|\\.)*"|[^:\s][^:]*):(.*)$/s;
const MARKED = /^(.*)\((base64|escaped)\)$/s;

export function headerLine({ name, value, isBase64 }: RecordHeader): string {
  const label = isPlain(name) && /^[^":]+$/.test(name) ? name : JSON.stringify(name);
  if (value === null) return `${label}: ${NULL_MARK}`;
  if (isBase64) return `${label}: ${value} (base64)`;

  const looksMarked = value === NULL_MARK || MARKED.test(value);
  return isPlain(value) && !looksMarked ? `${label}: ${value}` : `${label}: ${JSON.stringify(value)} (escaped)`;
}

/** Throws if the line is invalid. */
export function readHeaderLine(line: string): RecordHeader {
  const [, label, text] = LINE.exec(line)?.map((part) => part.trim()) ?? [];
  if (label === undefined || text === undefined) throw new Error(`invalid header “${line}”: expected name: value`);

  const name = label.startsWith('"') ? unescaped(label, line) : label;
  if (text === NULL_MARK) return { name, value: null, isBase64: false };

  const [, value = text, mark] = MARKED.exec(text)?.map((part) => part.trim()) ?? [];
  return { name, value: mark === "escaped" ? unescaped(value, line) : value, isBase64: mark === "base64" };
}

function isPlain(text: string): boolean {
  return text === text.trim() && !/\p{Cc}/u.test(text);
}

function unescaped(json: string, line: string): string {
  const text = jsonError(json) === null ? stringOf(json) : null;
  if (text === null) throw new Error(`invalid header “${line}”: expected a JSON string, such as "two\\nlines"`);
  return text;
}
