import { expect, it, vi } from "vitest";
import type { Schemas } from "../api/client";
import type { Logs } from "./paging";
import { NO_PROGRESS } from "./scan";
import type { MessagesSearch } from "./search";

vi.hoisted(() => vi.stubGlobal("document", { baseURI: "http://node.test/ui/" }));
const { heldBackOn, logsOf, pageSource } = await import("./paging");

async function requests(search: MessagesSearch, logs: Logs): Promise<URL[]> {
  const urls: URL[] = [];
  vi.stubGlobal("fetch", async ({ url }: Request) => {
    urls.push(new URL(url));
    return new Response('{"records":[],"next":null}');
  });
  await pageSource("t", search, logs).read(null, 1, new AbortController().signal);
  return urls;
}

it.each([
  [undefined, "0:9,2:3"],
  ["earliest", "0:0,2:0"],
  ["offset:4", "0:4,2:4"],
])("from=%s skips a partition without a leader", async (from, cursor) => {
  const ranges = [
    { partition: 0, start: 5, end: 9 },
    { partition: 2, start: 0, end: 3 },
  ];
  const [url] = await requests({ from }, { ranges, heldBack: [], isPartial: true });
  expect(url?.searchParams.get("cursor")).toBe(cursor);
});

it("the latest messages of more than 1,000 partitions are read without the search route", async () => {
  const ranges = Array.from({ length: 1001 }, (_, partition) => ({ partition, start: 0, end: 1 }));
  const urls = await requests({}, { ranges, heldBack: [], isPartial: false });
  expect(new Set(urls.map(({ pathname }) => pathname))).toEqual(new Set(["/api/v1/topics/t/records"]));
});

const HELD = { partitions: [{ partition: 0, start: 0, end: 9, last_stable_offset: 4 }] } as Schemas["TopicDetail"];

it("a log ends at its open transaction, unless uncommitted messages are read", () => {
  expect(logsOf(HELD, {})).toMatchObject({ ranges: [{ end: 4 }], heldBack: [0] });
  expect(logsOf(HELD, { isolation_level: "read_uncommitted" })).toMatchObject({ ranges: [{ end: 9 }], heldBack: [] });
});

it("reading forward, only the last page is held back", () => {
  const progress = { ...NO_PROGRESS, heldBack: [0] };
  const pages = ["0:2", null].map((next) => heldBackOn({ from: "earliest" }, logsOf(HELD, {}), { next, progress }));
  expect(pages).toEqual([[], [0]]);
});
