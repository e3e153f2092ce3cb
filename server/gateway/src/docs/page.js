// The API reference. `#?find=TEXT` lists the operations of openapi.json, and `#OPERATION_ID?PARAMETERS` shows one.
// An address only fills in the form. It never sends a request.
import { element, markdown, section } from "./markup.js";
import { allContent, RequestForm } from "./request.js";
import { ResponseView } from "./response.js";
import { Schemas } from "./schemas.js";

const UI_SETTINGS_KEY = "millstream.ui";
const main = document.querySelector("main");
const contents = document.querySelector("#contents");

const link = ({ operationId, summary }) => element("a", { href: `#${operationId}` }, summary);
const route = ({ method, path }) => element("code", {}, element("b", {}, method), ` ${path}`);

useThemeOfUi();
try {
  const response = await fetch("openapi.json");
  if (!response.ok) throw new Error(`status ${response.status}`);
  start(await response.json());
} catch (error) {
  main.replaceChildren(element("h1", {}, "The API reference did not load"), element("p", {}, `Reload the page to try again (${error.message}).`));
}

function useThemeOfUi() {
  try {
    document.documentElement.dataset.theme = JSON.parse(localStorage.getItem(UI_SETTINGS_KEY)).theme;
  } catch {
    // Without stored settings, the system's theme applies.
  }
}

function start({ info, tags, paths, components }) {
  const schemas = new Schemas(components.schemas);
  const operations = Object.entries(paths).flatMap(([path, item]) =>
    Object.entries(item).map(([method, operation]) => ({ ...operation, path, method: method.toUpperCase() })),
  );
  const groups = tags.map(({ name, description }) => ({
    title: name[0].toUpperCase() + name.slice(1),
    description,
    members: operations.filter((operation) => operation.tags.includes(name)),
  }));
  contents.append(...groups.flatMap(({ title, members }) => [element("h2", {}, title), ...members.map(link)]));

  function show() {
    const [id] = location.hash.slice(1).split("?");
    const state = new URLSearchParams(location.hash.slice(1 + id.length));
    const operation = operations.find(({ operationId }) => operationId === id);
    document.title = `${operation ? `${operation.summary} · ` : ""}HTTP API · Millstream`;
    main.replaceChildren(...(operation ? operationPage(operation, schemas, state) : indexPage(info, groups, state)));
    contents.hidden = !operation;
    for (const entry of contents.querySelectorAll("a")) entry.ariaCurrent = entry.hash === `#${id}` ? "page" : null;
    contents.querySelector("[aria-current]")?.scrollIntoView({ block: "nearest" });
    scrollTo(0, 0);
  }
  addEventListener("hashchange", () => {
    document.querySelector("dialog").close();
    show();
    main.focus({ preventScroll: true });
  });
  show();
}

function remember(id, pairs) {
  const query = String(new URLSearchParams(pairs));
  history.replaceState(null, "", `#${id}${query && "?"}${query}`);
}

function indexPage(info, groups, state) {
  const find = element("input", { type: "search", "aria-label": "Find an operation", placeholder: "Find an operation", value: state.get("find") ?? "" });
  const results = element("div", {}, matches(groups, find.value));
  find.addEventListener("input", () => {
    results.replaceChildren(...matches(groups, find.value));
    remember("", find.value ? { find: find.value } : {});
  });
  const version = element("span", { class: "quiet" }, `Version ${info.version}`);
  const head = element("div", { class: "head" }, element("h1", {}, "HTTP API"), version, element("a", { href: "openapi.json" }, "openapi.json"));
  return [element("div", { class: "stack" }, head, markdown(info.description), find), results];
}

function matches(groups, text) {
  const words = text.toLowerCase().split(" ");
  const isMatch = (it) => words.every((word) => `${it.method} ${it.path} ${it.summary} ${it.operationId}`.toLowerCase().includes(word));
  const sections = groups.flatMap(({ title, description, members }) => {
    const rows = members.filter(isMatch).map((operation) => element("li", {}, link(operation), route(operation)));
    const head = element("div", { class: "head" }, element("h2", {}, title), markdown(description));
    return rows.length > 0 ? element("section", { class: "stack" }, head, element("ul", { class: "rows operations" }, rows)) : [];
  });
  return sections.length > 0 ? sections : [section("No operation matches", markdown("Try a part of a path, such as `records`."))];
}

function operationPage(operation, schemas, state) {
  const title = element("h1", {}, element("a", { href: "#" }, "HTTP API"), ` ${operation.summary}`);
  const bodies = Object.entries(operation.requestBody?.content ?? {}).flatMap(([type, { schema }]) => [
    element("h3", {}, type),
    schemas.fieldList(schema) || markdown(schemas.resolve(schema).description),
  ]);
  const responses = Object.entries(operation.responses).map((entry) => responseRow(entry, schemas));
  const reference = [
    bodies.length > 0 && section("Request body", markdown(operation.requestBody.description), bodies),
    section("Possible responses", element("ul", { class: "rows" }, responses)),
  ];
  return [
    element("div", { class: "stack" }, title, element("p", {}, route(operation)), markdown(operation.description)),
    element("div", { class: "split" }, tryOut(operation, schemas, state)),
    element("div", { class: "split" }, reference),
  ];
}

function responseRow([status, response], schemas) {
  const types = Object.entries(allContent(response)).map(([type, { schema }]) => schemas.disclosure(type, schema) || element("p", {}, type));
  return element("li", {}, element("h3", {}, status === "default" ? "Other statuses" : status), markdown(response.description), types);
}

function tryOut(operation, schemas, state) {
  const form = new RequestForm(operation, schemas, state);
  const response = new ResponseView();
  addEventListener("hashchange", () => response.stop(), { once: true });
  response.stopButton.addEventListener("click", () => form.send.focus({ preventScroll: true }));
  form.node.addEventListener("input", () => remember(operation.operationId, form.values("path", "query")));
  form.node.addEventListener("submit", (event) => {
    event.preventDefault();
    if (!form.send.ariaDisabled) form.submit(send);
  });
  async function send(request) {
    // Unlike `disabled`, this keeps the keyboard focus on the button.
    form.send.ariaDisabled = "true";
    response.status.scrollIntoView({ block: "nearest" });
    await response.send(request);
    form.send.ariaDisabled = null;
  }
  return [form.node, response.node];
}
