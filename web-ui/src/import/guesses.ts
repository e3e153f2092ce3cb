// What the import proposes before the server has seen the file.
import { jsonError, members } from "../json/text";
import { NAMES_WITHOUT_URL } from "../parts/Links";

/** `messages` are lines of `/records`, with key and headers. `values` is anything that `/ingest` reads. */
export type Content = "values" | "messages";

const HEAD_BYTES = 64 * 1024;
const TOPIC_CHARS_MAX = 249;
/** A download, or the output of `topic consume -o json`. Its first line can be longer than the head. */
const DOWNLOAD_START = /^\{("topic":"[^"]+",)?"partition":\d+,"offset":\d+,"timestamp":-?\d+,"key":/;
const MESSAGE_MEMBER = /^(partition|offset|timestamp|headers|(key|value)(_(format|schema|base64|error))?)$/;

/** What the file can be, the likelier first. */
export async function contentsOf(file: Blob): Promise<Content[]> {
  const head = await file.slice(0, HEAD_BYTES).text();
  const [line = ""] = head.trimStart().split("\n", 1);
  if (!line.startsWith("{")) return ["values"];

  const names = jsonError(line) === null ? [...members(line).keys()] : [];
  const fitsMessage = names.includes("value") && names.every((name) => MESSAGE_MEMBER.test(name));
  // Readings of a sensor often have just these two fields.
  const isReading = names.length === 2 && names.includes("timestamp");

  return DOWNLOAD_START.test(line) || (fitsMessage && !isReading) ? ["messages", "values"] : ["values", "messages"];
}

export function topicNameOf(fileName: string): string {
  const stem = fileName.replace(/\.(gz|zst)$/i, "").replace(/\.\w+$/, "");
  const unaccented = stem.normalize("NFD").replace(/\p{M}/gu, "");

  return unaccented.match(/[a-z\d]\w*/gi)?.join("-").slice(0, TOPIC_CHARS_MAX) ?? "imported";
}

export function isTopicName(name: string): boolean {
  return /^[\w.-]+$/.test(name) && name.length <= TOPIC_CHARS_MAX && !NAMES_WITHOUT_URL.has(name);
}
