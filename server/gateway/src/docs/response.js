// Sends a request and shows the response as it arrives.
import { element, section } from "./markup.js";

const SHOWN_CHARACTERS_MAX = 100_000;
const INDENT_DEPTH_MAX = 16;
const REDRAW_MS = 100;
const JSON_TYPE = /^application\/(.+\+)?json/;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g;

export class ResponseView {
  constructor() {
    this.status = element("p", { role: "status", class: "quiet" }, "Send the request to see this node's response.");
    this.stopButton = element("button", { hidden: "" }, "Stop");
    this.headers = element("pre");
    this.details = element("details", { hidden: "" }, element("summary", {}, "Headers"), this.headers);
    this.cutNote = element("p", { class: "quiet", hidden: "" }, "Only the end is shown. Use the curl command to get the whole response.");
    this.body = element("pre", { class: "output", role: "region", "aria-label": "Response body", tabindex: 0 });
    this.node = section("Response", element("div", { class: "controls" }, this.status, this.stopButton), this.details, this.cutNote, this.body);
    this.stopButton.addEventListener("click", () => this.stop());
  }

  stop() {
    this.controller?.abort();
  }

  async send({ url, ...options }) {
    this.controller = new AbortController();
    const { signal } = this.controller;
    const begun = performance.now();
    this.body.replaceChildren();
    this.details.hidden = this.cutNote.hidden = true;
    this.stopButton.hidden = false;
    this.report("Waiting for the response…");
    try {
      const response = await fetch(url, { ...options, signal, cache: "no-store" });
      const status = `${response.status} ${response.statusText}`.trim();
      this.headers.textContent = [...response.headers].map((header) => header.join(": ")).join("\n");
      this.details.hidden = false;
      this.report(`${status}, receiving…`, !response.ok);
      if (response.body) await this.receive(response);
      this.report(`${status} in ${Math.round(performance.now() - begun)} ms`, !response.ok);
    } catch (error) {
      const caution = options.method === "GET" ? "" : " The node may still have made the change.";
      const outcome = signal.aborted ? "Stopped." : `The request did not complete (${error.message}).`;
      this.report(outcome + caution, !signal.aborted);
    }
    this.stopButton.hidden = true;
  }

  async receive(response) {
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let text = "";
    const timer = setInterval(() => this.follow(text), REDRAW_MS);
    try {
      for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
        text += chunk.value;
        if (text.length > SHOWN_CHARACTERS_MAX) this.cutNote.hidden = false;
        text = text.slice(-SHOWN_CHARACTERS_MAX);
      }
      if (this.cutNote.hidden && JSON_TYPE.test(response.headers.get("content-type"))) text = indent(text);
    } finally {
      clearInterval(timer);
      this.body.textContent = text;
    }
  }

  /** Keeps the end in view, unless the reader has scrolled up. */
  follow(text) {
    const { body } = this;
    if (body.textContent === text) return;
    const isAtEnd = body.scrollTop + body.clientHeight >= body.scrollHeight - 1;
    body.textContent = text;
    if (isAtEnd) body.scrollTop = body.scrollHeight;
  }

  report(text, isFailure = false) {
    this.status.textContent = text;
    this.status.className = isFailure ? "bad" : "";
  }
}

/** Changes only whitespace. JSON.parse would round large numbers and drop duplicate members. */
function indent(json) {
  let depth = 0;
  const newLine = (step) => `\n${"  ".repeat(Math.max(0, Math.min((depth += step), INDENT_DEPTH_MAX)))}`;
  return json.replace(JSON_TOKEN, (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    return token === ":" ? ": " : token.trim();
  });
}
