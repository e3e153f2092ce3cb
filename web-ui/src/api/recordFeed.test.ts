import { afterEach, expect, test, vi } from "vitest";
import { recordFeed } from "./recordFeed";

vi.hoisted(() => vi.stubGlobal("document", { baseURI: "http://node.test/ui/" }));

afterEach(() => vi.unstubAllGlobals());

const MATCHES = [
  { partition: 0, offset: 4 },
  { partition: 0, offset: 5 },
  { partition: 1, offset: 0 },
];

/** The log ends at offset 5 of its only partition, and grows before the search. */
async function polled(next: string | null) {
  vi.stubGlobal("fetch", async ({ url }: Request) => Response.json(url.includes("/search") ? { records: MATCHES, next } : { next: "*5" }));

  const page = await recordFeed({ topic: "t", format: "auto", from: "latest", text: "x" }).poll("*2", new AbortController().signal);
  return { ...page, events: page.events.map(({ data }) => JSON.parse(data)) };
}

test("a match that is written during a poll is left for the next one", async () => {
  expect(await polled(null)).toEqual({ events: MATCHES.slice(0, 1), next: "*5", hasMore: false });
});

test("an unfinished search goes on at its own cursor", async () => {
  expect(await polled("*6,1")).toEqual({ events: MATCHES, next: "*6,1", hasMore: true });
});
