import { describe, expect, it } from "vitest";
import { follow, type StreamState } from "./events";

function streaming(...pieces: string[]): Response {
  const bytes = new TextEncoder();
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      for (const piece of pieces) controller.enqueue(bytes.encode(piece));
      controller.close();
    },
  });
  return new Response(body, { headers: { "content-type": "text/event-stream" } });
}

/** Serves the responses in order, then aborts the stream. */
async function followed(...responses: (() => Response)[]) {
  const stop = new AbortController();
  const lastEventIds: (string | null)[] = [];
  const events: string[] = [];
  const states: StreamState[] = [];
  const waits: number[] = [];
  await follow({
    url: "http://node/stream",
    poll: () => expect.unreachable(),
    turn: () => stop.signal,
    signal: stop.signal,
    onEvent: (event) => events.push(`${event.event}:${event.data}`),
    onState: (state) => states.push(state),
    fetch: (_, init) => {
      lastEventIds.push(new Headers(init?.headers).get("last-event-id"));
      const response = responses.shift();
      if (response === undefined) {
        stop.abort();
        return Promise.reject(new TypeError("gone"));
      }
      return Promise.resolve(response());
    },
    wait: (milliseconds) => {
      waits.push(milliseconds);
      return Promise.resolve();
    },
  });
  return { lastEventIds, events, states, waits };
}

const problem = (status: number, retryable?: boolean) =>
  Response.json({ code: "c", detail: "reason", title: "t", status, retryable }, { status });

describe("a followed stream", () => {
  it("reassembles split events and resumes after the last complete one", async () => {
    const { lastEventIds, events } = await followed(
      () => streaming("id: *1\nevent: record\nda", 'ta: {"a":1,\ndata: "b":2}\n\nid: *2\nevent: rec'),
      () => streaming("id: *2\nevent: record\ndata: x\n\n"),
    );
    expect(events).toEqual(['record:{"a":1,\n"b":2}', "record:x"]);
    expect(lastEventIds).toEqual([null, "*1", "*2"]);
  });

  it("backs off up to a limit and resets the delay after an event", async () => {
    const down = () => problem(503);
    const { waits } = await followed(...Array.from({ length: 8 }, () => down), () => streaming("data: x\n\n"));
    expect(waits).toEqual([250, 500, 1000, 2000, 4000, 8000, 8000, 8000, 250]);
  });

  it("ends on a permanent error", async () => {
    const refused = await followed(() => problem(404));
    expect(refused.lastEventIds).toHaveLength(1);
    expect(refused.states.at(-1)).toMatchObject({ phase: "ended", error: { message: "reason" } });
    const failed = await followed(() =>
      streaming('event: error\ndata: {"code":"c","detail":"gone","status":404}\n\nevent: record\ndata: x\n\n'),
    );
    expect(failed.events).toEqual([]);
    expect(failed.states.at(-1)).toMatchObject({ phase: "ended", error: { message: "gone" } });
  });

  it("goes on from the corrected cursor when its records are deleted", async () => {
    const { lastEventIds } = await followed(
      () => Response.json({ code: "c", detail: "gone", status: 410, next: "*5" }, { status: 410 }),
      () => streaming('event: error\ndata: {"code":"c","detail":"gone","status":410,"next":"*9"}\n\n'),
    );
    expect(lastEventIds).toEqual([null, "*5", "*9"]);
  });

  it("keeps its position when it loses and regains its turn", async () => {
    const stop = new AbortController();
    let turn = new AbortController();
    const requests: string[] = [];

    await follow({
      url: "http://node/stream",
      signal: stop.signal,
      turn: () => turn.signal,
      onEvent: ({ data }) => data === "streamed" && turn.abort(),
      onState: ({ phase }) => expect(phase).not.toBe("waiting"),
      fetch: async (_, init) => {
        if (requests.push(`stream ${new Headers(init?.headers).get("last-event-id")}`) > 1) stop.abort();
        return streaming("id: 1\ndata: streamed\n\n");
      },
      poll: async (id) => {
        requests.push(`poll ${id}`);
        return { events: [], next: String(Number(id) + 1), hasMore: id === "1" };
      },
      wait: async () => {
        turn = new AbortController();
      },
    });

    expect(requests).toEqual(["stream null", "poll 1", "poll 2", "stream 3"]);
  });

  it("ends on an invalid event", async () => {
    const { lastEventIds, states } = await followed(() => streaming("event: error\ndata: no JSON\n\n"));
    expect(lastEventIds).toHaveLength(1);
    expect(states.at(-1)).toMatchObject({ phase: "ended" });
  });
});
