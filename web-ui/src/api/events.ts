// Server-sent events over fetch. Reconnects with Last-Event-ID, so no event is missed.
import { createParser, type EventSourceMessage } from "eventsource-parser";
import { ProblemError, problemOf, problemOfResponse } from "./problem";
import { send } from "./session";

const RECONNECT_MS_MIN = 250;
const RECONNECT_MS_MAX = 8000;

export type StreamState =
  | { phase: "connecting" }
  | { phase: "open" }
  | { phase: "waiting"; error: unknown; milliseconds: number }
  | { phase: "ended"; error: unknown };

export interface FollowOptions {
  url: string;
  signal: AbortSignal;
  onEvent: (event: EventSourceMessage) => void;
  onState: (state: StreamState) => void;
  /** Replaced in tests. */
  fetch?: typeof send;
  wait?: (milliseconds: number, signal: AbortSignal) => Promise<void>;
}

function pause(milliseconds: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, milliseconds);
    signal.addEventListener("abort", () => (clearTimeout(timer), resolve()), { once: true });
  });
}

/** Whether reconnecting can help. */
function isRetryable(error: unknown): boolean {
  if (error instanceof ProblemError) return error.problem.status >= 500 || error.problem.retryable === true;
  // fetch throws TypeError when a connection fails. Any other error comes from an invalid event.
  return error instanceof TypeError;
}

/** Follows a stream until the signal aborts or a permanent error occurs. */
export async function follow(options: FollowOptions): Promise<void> {
  const { url, signal, onEvent, onState } = options;
  const wait = options.wait ?? pause;
  let lastEventId: string | undefined;
  let milliseconds = RECONNECT_MS_MIN;
  while (!signal.aborted) {
    onState({ phase: "connecting" });
    let failure: unknown = null;
    try {
      await readStream(url, lastEventId, options.fetch ?? send, signal, () => onState({ phase: "open" }), (event) => {
        if (event.event === "error") throw problemOf(500, JSON.parse(event.data) as unknown);
        onEvent(event);
        if (event.id !== undefined) lastEventId = event.id;
        milliseconds = RECONNECT_MS_MIN;
      });
    } catch (error) {
      failure = error;
    }
    if (signal.aborted) return;
    if (failure !== null && !isRetryable(failure)) {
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
  onOpen: () => void,
  onEvent: (event: EventSourceMessage) => void,
): Promise<void> {
  const headers: Record<string, string> = { accept: "text/event-stream" };
  if (lastEventId !== undefined) headers["last-event-id"] = lastEventId;
  const response = await call(url, { signal, headers });
  if (!response.ok) throw await problemOfResponse(response);
  if (response.body === null) return;
  onOpen();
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
