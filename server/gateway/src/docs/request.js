// The form that builds a request, and the curl command that sends the same request.
import { element, markdown, section } from "./markup.js";

// Includes the path prefix of a reverse proxy.
const API_ROOT = new URL(".", location.href).href.slice(0, -1);
// These only add data. Every other change needs a confirmation, so a new operation is safe by default.
const ADDITIVE = new Set(["create_topic", "ingest", "produce", "upload_module"]);
const EXAMPLE_LINE_LENGTH_MAX = 60;
// OpenAPI 3.1 cannot describe the lines of a stream.
const NDJSON_LINE = { $ref: "#/components/schemas/NewRecord" };

const quote = (text) => `'${text.replaceAll("'", "'\\''")}'`;
const select = (values) => element("select", {}, values.map((value) => element("option", { value: String(value) }, String(value) || "(not set)")));

/** The content types of a response: the default first, then those that a request must ask for. */
export const allContent = (response) => ({ ...response.content, ...response["x-other-content"] });

export class RequestForm {
  /** `state` has the initial values of path and query parameters. */
  constructor(operation, schemas, state) {
    this.operation = operation;
    this.schemas = schemas;
    this.parameters = (operation.parameters ?? []).map((parameter) => ({ ...parameter, input: parameterInput(parameter, schemas, state) }));
    const successes = Object.entries(operation.responses).filter(([status]) => status.startsWith("2"));
    this.accept = select([...new Set(successes.flatMap(([, response]) => Object.keys(allContent(response))))]);
    this.contentType = select(Object.keys(operation.requestBody?.content ?? {}));
    this.text = element("textarea", { "aria-label": "Body", spellcheck: "false" });
    this.file = element("input", { "aria-label": "Body file", type: "file" });
    this.command = element("pre", { "data-curl": "" });
    this.send = element("button", { class: "primary" }, "Send");
    const rows = this.parameters.map(row);
    // Other operations choose their response type by a parameter or by the body.
    if ([...this.accept].some(({ value }) => value === "text/event-stream")) rows.push(row({ name: "accept", in: "header", input: this.accept }));
    if (this.contentType.length > 1) rows.push(row({ name: "content-type", in: "header", input: this.contentType }));
    const body = this.contentType.value && [element("h3", {}, "Body"), this.text, this.file];
    const controls = element("div", { class: "controls" }, this.send, copyButton(this.command));
    this.node = element("form", {}, section("Request", element("ul", { class: "rows" }, rows), body, controls, this.command));
    this.contentType.addEventListener("input", () => this.resetBody());
    this.node.addEventListener("input", () => this.refresh());
    this.resetBody();
    this.refresh();
  }

  /** The filled-in parameters of these locations, as pairs of name and value. */
  values(...locations) {
    return this.parameters.filter((it) => locations.includes(it.in) && it.input.value !== "").map(({ name, input }) => [name, input.value]);
  }

  request() {
    const segments = new Map(this.values("path"));
    const path = this.operation.path.replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(segments.get(name) ?? name.toUpperCase()));
    const query = String(new URLSearchParams(this.values("query")));
    const headers = this.values("header");
    if (this.accept.selectedIndex > 0) headers.push(["accept", this.accept.value]);
    const request = { method: this.operation.method, url: `${API_ROOT}${path}${query && "?"}${query}`, headers };
    if (this.contentType.value) {
      headers.push(["content-type", this.contentType.value]);
      request.body = this.file.hidden ? this.text.value : (this.file.files[0] ?? new File([], "FILE"));
    }
    return request;
  }

  /** Calls `send` with the request, after a confirmation if it needs one. */
  submit(send) {
    const request = this.request();
    if (["GET", "OPTIONS"].includes(request.method) || ADDITIVE.has(this.operation.operationId)) return send(request);
    const dialog = document.querySelector("dialog");
    // A new button each time, so that a cancelled request leaves no listener behind.
    const confirm = element("button", { class: "danger" }, "Send request");
    confirm.addEventListener("click", () => send(request));
    dialog.querySelector("h2").textContent = `${this.operation.summary}?`;
    dialog.querySelector("pre").textContent = `${request.method} ${request.url}`;
    dialog.querySelector("form").replaceChildren(element("button", { autofocus: "" }, "Cancel"), confirm);
    return dialog.showModal();
  }

  resetBody() {
    const type = this.contentType.value;
    this.text.hidden = !type.endsWith("json");
    this.file.required = type !== "" && this.text.hidden;
    this.file.hidden = !this.file.required;
    if (this.text.hidden) return;
    const { schema } = this.operation.requestBody.content[type];
    const example = this.schemas.example(type.endsWith("ndjson") ? NDJSON_LINE : schema);
    const line = JSON.stringify(example);
    const isOneLine = type.endsWith("ndjson") || line.length <= EXAMPLE_LINE_LENGTH_MAX;
    this.text.value = isOneLine ? line : JSON.stringify(example, null, 2);
    this.text.rows = this.text.value.split("\n").length + 3;
  }

  refresh() {
    // A browser resolves dot segments, even encoded ones: DELETE topics/./records would delete the topic "records".
    for (const { input } of this.parameters.filter((it) => it.in === "path")) {
      input.setCustomValidity(/^\.\.?$/.test(input.value) ? "A browser cannot send this name in a path." : "");
    }
    this.command.textContent = curl(this.request());
  }
}

function parameterInput({ name, in: place, required, schema }, schemas, state) {
  const resolved = schemas.resolve(schema);
  const choices = resolved.enum ?? ([resolved.type].flat().includes("boolean") && [true, false]);
  const input = choices ? select(["", ...choices]) : element("input", { autocapitalize: "off", spellcheck: "false" });
  if (!choices) input.placeholder = `${schemas.typeName(schema).replace(" | null", "")}${required ? ", required" : ""}`;
  input.required = Boolean(required);
  if (place !== "header") input.value = state.get(name) ?? "";
  return input;
}

function row({ name, in: place, description, input }) {
  const help = markdown(description);
  input.id = `${place}-${name}`;
  help.id = `${input.id}-help`;
  input.setAttribute("aria-describedby", help.id);
  const label = element("label", { for: input.id }, element("code", {}, element("b", {}, name)));
  const head = element("div", {}, label, place === "header" && element("span", { class: "quiet" }, " header"));
  return element("li", { class: "parameter" }, head, input, help);
}

function curl({ method, url, headers, body }) {
  const options = [
    method !== "GET" && `-X ${method}`,
    headers.some(([name]) => name === "accept") && "-N",
    /\/\.\.?([/?]|$)/.test(url) && "--path-as-is",
  ];
  const lines = [["curl", ...options.filter(Boolean), quote(url)].join(" "), ...headers.map((header) => `-H ${quote(header.join(": "))}`)];
  // With -d, a body that starts with @ would name a file.
  if (typeof body === "string") lines.push(`--data-raw ${quote(body)}`);
  else if (body) lines.push(`--data-binary ${quote(`@./${body.name}`)}`);
  return lines.join(" \\\n  ");
}

function copyButton(source) {
  const button = element("button", { type: "button" }, "Copy curl command");
  const result = element("span", { class: "quiet", "aria-live": "polite" });
  button.addEventListener("click", () => {
    // navigator.clipboard does not exist on plain HTTP, except on loopback.
    getSelection().selectAllChildren(source);
    result.textContent = document.execCommand("copy") ? "Copied" : "Copy the selected text.";
  });
  button.addEventListener("blur", () => result.replaceChildren());
  return [button, result];
}
