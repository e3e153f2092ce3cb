// Builds elements. Text only ever becomes text nodes, so HTML in a description or a response is shown and never parsed.

const INLINE = /`([^`]+)`|\*\*(.+?)\*\*|\*(\w[^*`]*)\*|\[([^\]]+)\]\(([^)\s]+)\)/g;
const FENCED_CODE = /^```.*\n([^]*?)\n```$/m;
const LIST_MARK = /^(?:[-*]|\d+\.) +/m;
const SAFE_LINK = /^(https?:|#)/;

/** Omits attributes that are false or undefined, and children that are empty. */
export function element(name, attributes = {}, ...children) {
  const node = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== false && value !== undefined) node.setAttribute(key, value);
  }
  node.append(...children.flat().filter(Boolean));
  return node;
}

export const section = (title, ...children) => element("section", { class: "stack" }, element("h2", {}, title), ...children);

/** Renders paragraphs, flat lists, fenced code, inline code, emphasis and links. Other syntax stays text. */
export function markdown(text = "") {
  const blocks = text.split(FENCED_CODE).flatMap((part, index) => (index % 2 ? element("pre", {}, part) : part.split(/\n\s*\n/).flatMap(block)));
  return element("div", { class: "prose" }, blocks);
}

function block(text) {
  const [paragraph, ...items] = text.split(LIST_MARK).map((part) => part.trim().replace(/\s*\n\s*/g, " "));
  const list = element(/^1\. /m.test(text) ? "ol" : "ul", {}, items.map((item) => element("li", {}, inline(item))));
  return [paragraph && element("p", {}, inline(paragraph)), items.length > 0 && list];
}

function inline(text) {
  const nodes = [];
  let end = 0;
  for (const match of text.matchAll(INLINE)) {
    nodes.push(text.slice(end, match.index), span(match));
    end = match.index + match[0].length;
  }
  return [...nodes, text.slice(end)];
}

function span([source, code, strong, emphasis, label, href]) {
  if (code) return element("code", {}, code);
  if (strong) return element("strong", {}, inline(strong));
  if (emphasis) return element("em", {}, emphasis);
  return SAFE_LINK.test(href) ? element("a", { href, rel: "noreferrer" }, inline(label)) : source;
}
