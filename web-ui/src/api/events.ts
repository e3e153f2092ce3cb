// Follows a feed of events: as server-sent events while the view has its turn (streamTurn.ts), and by polling otherwise.
// Both continue at the id of the last event, so none is missed or repeated.
import { createParser, type EventSourceMessage } from "eventsource-parser";
import { correctedCursor, ProblemError, problemOf, problemOfResponse } from "./problem";
import { send } from "./session";
import { claimStreamTurn, type StreamTurn } from "./streamTurn";

const RECONNECT_MS_MIN = 250;
const RECONNECT_MS_MAX = 8000;
const POLL_MS = 1000;

export type StreamState =
  | { phase: "connecting" }
  | { phase: "open" }
  | { phase: "waiting"; error: unknown; milliseconds: number }
  | { phase: "ended"; error: unknown };

export interface Feed {
  /** The event stream. */
  url: string;
  /** Returns the events after an id without waiting for any. Without an id, it starts where the stream would. */
  poll: (lastEventId: string | undefined, signal: AbortSignal) => Promise<FeedPage>;
}

export interface FeedPage {
  events: EventSourceMessage[];
  /** The event id that follows the page. */
  next: string;
  /** Whether to poll again at once. */
  hasMore: boolean;
}

export interface FollowOptions extends Feed {
  signal: AbortSignal;
  onEvent: (event: EventSourceMessage) => void;
  onState: (state: StreamState) => void;
  /** Records were deleted before they were read. The feed goes on behind them. */
  onGap?: () => void;
  /** Replaced in tests. */
  turn?: StreamTurn;
  fetch?: typeof send;
  wait?: (milliseconds: number, signal: AbortSignal) => Promise<void>;
}

function pause(milliseconds: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, milliseconds);
    signal.addEventListener("abort", end);
  });
}

/** Whether reconnecting can help. */
function isRetryable(error: unknown): boolean {
  if (error instanceof ProblemError) return error.problem.status >= 500 || error.problem.retryable === true;
  // fetch throws TypeError when a connection fails. Any other error comes from an invalid event.
  return error instanceof TypeError;
}

/** Follows a feed until the signal aborts or a permanent error occurs. */
export async function follow(options: FollowOptions): Promise<void> {
  const { url, poll, signal, onEvent, onState, wait = pause, turn = claimStreamTurn(signal) } = options;
  let lastEventId: string | undefined;
  let milliseconds = RECONNECT_MS_MIN;
  let isOpen = false;

  const take = (event: EventSourceMessage) => {
    if (event.event === "error") throw problemOf(500, JSON.parse(event.data) as unknown);

    // Only the first event fixes the position, so the feed is not open before it.
    if (!isOpen) onState({ phase: "open" });
    isOpen = true;

    onEvent(event);
    lastEventId = event.id ?? lastEventId;
    milliseconds = RECONNECT_MS_MIN;
  };

  const pollUntilTurn = async () => {
    while (turn().aborted && !signal.aborted) {
      const { events, next, hasMore } = await poll(lastEventId, signal);
      for (const event of events) take(event);
      take({ event: "position", id: next, data: "" });
      if (!hasMore) await wait(POLL_MS, signal);
    }
  };

  while (!signal.aborted) {
    onState({ phase: "connecting" });

    const turnEnd = turn();
    let failure: unknown = null;
    try {
      if (turnEnd.aborted) await pollUntilTurn();
      else await readStream(url, lastEventId, options.fetch ?? send, AbortSignal.any([signal, turnEnd]), take);
    } catch (error) {
      const isAborted = error instanceof DOMException && error.name === "AbortError";
      if (!isAborted) failure = error;
    }

    if (signal.aborted) return;
    isOpen = false;
    if (failure === null && turnEnd.aborted) continue;

    const corrected = correctedCursor(failure);
    if (corrected !== undefined) {
      lastEventId = corrected;
      options.onGap?.();
    } else if (failure !== null && !isRetryable(failure)) {
      onState({ phase: "ended", error: failure });
      return;
    }

    onState({ phase: "waiting", error: failure, milliseconds });
    await wait(milliseconds, signal);
    milliseconds = Math.min(milliseconds * 2, RECONNECT_MS_MAX);
  }
}

async function readStream(
  url: string,
  lastEventId: string | undefined,
  call: typeof send,
  signal: AbortSignal,
  onEvent: (event: EventSourceMessage) => void,
): Promise<void> {
  const headers: Record<string, string> = { accept: "text/event-stream" };
  if (lastEventId !== undefined) headers["last-event-id"] = lastEventId;
  const response = await call(url, { signal, headers });
  if (!response.ok) throw await problemOfResponse(response);
  if (response.body === null) return;
  const parser = createParser({ onEvent });
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      parser.feed(decoder.decode(value, { stream: true }));
    }
  } finally {
    // Close the connection even if an event handler threw.
    await reader.cancel().catch(() => undefined);
  }
}
