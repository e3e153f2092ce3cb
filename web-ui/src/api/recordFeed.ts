// The records of a topic as a feed: the URL of their event stream, and short requests that give the same events.
import { elements, members, stringOf } from "../json/text";
import { positionsOf } from "./cursor";
import type { Feed, FeedPage } from "./events";
import { fetchRecords, fetchText, type RecordsQuery, recordsUrl } from "./records";
import { searchUrl } from "./search";

const PAGE_RECORDS_MAX = 2000;
/** The server also limits a page by its bytes, so more records can wait behind one of this length. */
const LONG_PAGE_CHARS = 128 * 1024;

export function recordFeed(query: RecordsQuery): Feed {
  const isFiltered = query.text !== undefined || query.filter !== undefined;
  return { url: recordsUrl(query), poll: isFiltered ? matchPoll(query) : (cursor, signal) => pollRecords(query, cursor, signal) };
}

const recordEvent = (data: string) => ({ event: "record", data });

async function pollRecords(query: RecordsQuery, cursor: string | undefined, signal: AbortSignal): Promise<FeedPage> {
  const position = cursor === undefined ? {} : { from: undefined, cursor };
  const text = await fetchText(recordsUrl({ ...query, ...position, limit: PAGE_RECORDS_MAX }), { signal });
  const page = members(text);
  const next = stringOf(page.get("next")) ?? "";

  const events = next === cursor ? [{ event: "ping", data: "{}" }] : elements(page.get("records") ?? "[]").map(recordEvent);
  return { events, next, hasMore: text.length >= LONG_PAGE_CHARS };
}

/** Follows a filter from the end of the log. Only a search filters pages, and it gives no cursor once it has reached the end. */
function matchPoll(query: RecordsQuery): Feed["poll"] {
  const endQuery = { ...query, text: undefined, filter: undefined, from: "latest", limit: 1 };
  let errorCount = 0;
  let firstError: string | null = null;

  return async (cursor, signal) => {
    const { next: end } = await fetchRecords(endQuery, signal);
    if (cursor === undefined || cursor === end) return { events: [], next: end, hasMore: false };

    const url = searchUrl({ ...query, from: undefined, cursor, order: "oldest", limit: PAGE_RECORDS_MAX });
    const page = members(await fetchText(url, { signal }));
    const next = stringOf(page.get("next"));
    const matches = elements(page.get("records") ?? "[]");

    // The next poll starts at `end`, and finds the matches that were written between the two requests again.
    const events = (next === null ? recordsBefore(end, matches) : matches).map(recordEvent);

    const progress = members(page.get("progress") ?? "{}");
    errorCount += Number(progress.get("filter_errors") ?? 0);
    firstError ??= stringOf(progress.get("first_filter_error"));
    if (errorCount > 0) events.push({ event: "ping", data: JSON.stringify({ filter_errors: errorCount, first_filter_error: firstError }) });

    return { events, next: next ?? end, hasMore: next !== null };
  };
}

function recordsBefore(cursor: string, records: string[]): string[] {
  const ends = positionsOf(cursor);
  return records.filter((record) => {
    const fields = members(record);
    return Number(fields.get("offset")) < (ends.get(Number(fields.get("partition"))) ?? 0);
  });
}
