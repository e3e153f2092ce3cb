// Decides which view may keep a connection open for its event stream.
//
// A browser has six HTTP/1.1 connections to a host for all its tabs, so six streams would block every other request.
// Only the view that was opened or focused last streams, and the others poll. Two views that claim the turn at once both
// lose it, which costs only latency. Web Locks would queue them, but do not exist over plain HTTP.

const CHANNEL = "millstream-stream";

/** Returns a signal that aborts when the view's turn ends. It is already aborted while the view has no turn. */
export type StreamTurn = () => AbortSignal;

/** Claims the turn now and whenever the user comes back, until `signal` aborts. */
export function claimStreamTurn(signal: AbortSignal): StreamTurn {
  const channel = new BroadcastChannel(CHANNEL);
  let turn = new AbortController();

  const claim = () => {
    // The browser can freeze a hidden tab, which then would not hear the claims of others.
    if (document.hidden) return turn.abort();

    if (turn.signal.aborted) turn = new AbortController();
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a channel has no target origin
    channel.postMessage("claim");
  };

  channel.addEventListener("message", () => turn.abort());
  document.addEventListener("visibilitychange", claim, { signal });
  window.addEventListener("focus", claim, { signal });
  signal.addEventListener("abort", () => channel.close());
  claim();

  return () => turn.signal;
}
