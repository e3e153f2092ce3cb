// Compares the SDK's Intl and its modules of Node with Node's own, on random input. javascript.mjs runs these tests.

import assert from "node:assert/strict";
import loose from "node:assert";
import nodeNet from "node:net";
import nodeQuerystring from "node:querystring";
import { test } from "node:test";
import nodeUrl from "node:url";
import util from "node:util";

import { data } from "../../plugins/sdk/javascript/runtime/intl/locales.js";
import { numberFormat } from "../../plugins/sdk/javascript/runtime/intl/numbers.js";
import { pluralRules } from "../../plugins/sdk/javascript/runtime/intl/plurals.js";
import { segmenterWith } from "../../plugins/sdk/javascript/runtime/intl/segments.js";
import { displayNames, listFormat, relativeTimeFormat } from "../../plugins/sdk/javascript/runtime/intl/words.js";
import { isDeepEqual } from "../../plugins/sdk/javascript/runtime/node/equality.js";
import { MIMEType } from "../../plugins/sdk/javascript/runtime/node/mime.js";
import * as net from "../../plugins/sdk/javascript/runtime/node/net.js";
import * as querystring from "../../plugins/sdk/javascript/runtime/node/querystring.js";
import * as url from "../../plugins/sdk/javascript/runtime/node/url.js";

const ROUNDS = Number(process.env.ROUNDS ?? 1500);
const LOCALES = Object.keys(data.locales).flatMap((locale) => [locale, locale, locale.slice(0, 2)]);
const SAME_LOCALE_DATA = { skip: process.versions.cldr !== data.cldr && `the data is from CLDR ${data.cldr}` };
/** Later versions changed the digits of compact amounts, `url.parse` and deep equality. */
const SAME_NODE = { skip: SAME_LOCALE_DATA.skip || (!process.version.startsWith("v20.") && "the SDK follows Node 20") };

let seed = 1;
const below = (end) => (seed = (seed * 48271) % 0x7fffffff) % end;
const pick = (items) => items[below(items.length)];
const rarely = (...items) => (below(4) === 0 ? pick(items) : undefined);
const textOf = (pieces, countEnd) => Array.from({ length: below(countEnd) }, () => pick(pieces)).join("");
const anyNumber = () => pick([1, -1]) * pick([below(25), below(2e6) / 10 ** below(9), pick([1, 1.5, 2, 5, 21, 999.95, below(1e4)]) * 10 ** below(19)]);

/** `draw` returns the input, our result and Node's. We may refuse a few inputs, but never answer differently. */
function compare(name, conditions, draw) {
  test(`${name} as in Node`, conditions, () => {
    const differences = [];
    let refused = 0;

    for (let round = 0; round < ROUNDS; round++) {
      const [input, ...actions] = draw();
      const [ours, nodes] = actions.map(outcomeOf);
      if (ours.error && !nodes.error && /in a plugin/.test(ours.error.message)) refused++;
      else if (ours.json !== nodes.json) differences.push(util.inspect({ input, ours, nodes }, { breakLength: Infinity, depth: 5 }));
    }

    assert.ok(differences.length === 0, `${differences.length} differences:\n${differences.slice(0, 8).join("\n")}`);
    assert.ok(refused < ROUNDS / 5, `${refused} inputs were refused`);
  });
}

function outcomeOf(action) {
  try {
    return { json: JSON.stringify([action()]) };
  } catch (error) {
    return { error: { message: error.message } };
  }
}

function compareIntl(name, factory, conditions, draw) {
  compare(`Intl.${name} works`, conditions, () => {
    const [locale, options, use, ...values] = draw();
    const ours = () => use(factory(name, locale, options), ...values);
    return [[locale, JSON.stringify(options), ...values], ours, () => use(new Intl[name](locale, options), ...values)];
  });
}

const format = (formatter, ...values) => formatter.format(...values);

compareIntl("NumberFormat", numberFormat, SAME_NODE, () => {
  const style = pick(["decimal", "decimal", "percent", "currency", "currency", "unit"]);
  const options = {
    style,
    currency: pick([pick(["USD", "EUR", "jpy", "BRL", "CHF", "INR"]), pick(Intl.supportedValuesOf("currency"))]),
    currencyDisplay: rarely("code", "narrowSymbol"),
    currencySign: rarely("accounting"),
    unit: pick(Object.keys(data.locales["en-US"].units)),
    unitDisplay: rarely("long", "narrow"),
    notation: pick([undefined, "compact"]),
    compactDisplay: rarely("long"),
    signDisplay: rarely("never", "always", "exceptZero", "negative"),
    minimumFractionDigits: rarely(0, 1, 2),
    maximumFractionDigits: rarely(0, 1, 2, 5),
    minimumSignificantDigits: rarely(undefined, 1, 3),
    maximumSignificantDigits: rarely(1, 3, 4),
    minimumIntegerDigits: rarely(undefined, 2, 5),
    roundingMode: rarely("halfEven", "halfTrunc", "halfCeil", "halfFloor", "expand", "trunc", "ceil", "floor"),
    trailingZeroDisplay: rarely("stripIfInteger"),
    useGrouping: rarely(true, false, "min2", "always", "auto"),
  };
  const value = rarely(0, -0, NaN, -Infinity, 1e-7, 2n ** 64n, "1.25") ?? anyNumber();
  const use = (formatter) => [formatter.format(value), formatter.formatToParts(value)][Number(options.signDisplay === "always")];
  return [pick(style === "unit" ? ["en", "en-GB"] : LOCALES), options, use, value];
});

compareIntl("PluralRules", pluralRules, SAME_LOCALE_DATA, () => {
  const options = { type: rarely("ordinal"), minimumFractionDigits: rarely(1) };
  return [pick(options.type ? ["en", "en-GB"] : LOCALES), options, (rules, value) => rules.select(value), anyNumber() % 1e15];
});

compareIntl("RelativeTimeFormat", relativeTimeFormat, SAME_LOCALE_DATA, () => {
  const options = { style: rarely("short", "narrow"), numeric: pick([undefined, "auto"]) };
  const value = pick([anyNumber() % 1e12, below(7) - 3, pick([-0, 0.999, -1.004, 0.001, 1.006])]);
  const unit = pick(["second", "minutes", "hour", "days", "week", "month", "quarter", "year"]);
  return [pick(options.style ? ["en", "en-AU", "en-GB"] : LOCALES), options, format, value, unit];
});

compareIntl("ListFormat", listFormat, SAME_LOCALE_DATA, () => {
  const options = { type: pick([undefined, "disjunction", "unit"]), style: pick([undefined, "short", "narrow"]) };
  return [pick(LOCALES), options, format, Array.from({ length: below(6) }, () => pick(["a", "Iris", "hielo", "hijo", "ocho", "11", "日"]))];
});

compareIntl("DisplayNames", displayNames, SAME_LOCALE_DATA, () => {
  const [type, code] = pick([
    ["region", pick("ABCDGSUZ") + pick("ABDEKRSUZ")],
    ["language", pick("adefijmptz") + pick("aehnorstw")],
    ["currency", pick(["usd", "EUR", "QQQ"])],
  ]);
  return ["en", { type, fallback: rarely("none") }, (names) => names.of(code), code];
});

const nodeGraphemes = new Intl.Segmenter();
const segmenter = segmenterWith((text) => Array.from(nodeGraphemes.segment(text), ({ segment }) => segment));
compareIntl("Segmenter", segmenter, SAME_LOCALE_DATA, () => {
  const text = textOf([..."aabéЖλ019   _.,;:'’\"-@#/!\n\t€🙂©", "e\u0301", "\r\n", "🇩🇪", "👩‍💻", "❤️"], 9);
  return [pick(LOCALES), { granularity: pick([undefined, "word"]) }, (segments) => [...segments.segment(text)], text];
});

function compareCalls(name, conditions, ours, nodes, draw) {
  compare(name, conditions, () => {
    const [use, ...values] = draw();
    return [values, () => use(ours, ...values), () => use(nodes, ...values)];
  });
}

compareCalls("query strings are read and written", {}, querystring, nodeQuerystring, () => [
  (module, text, ...options) => [module.parse(text, ...options), module.stringify(module.parse(text), ...options)],
  textOf([..."aab==&&;:+%é", "%20", "%C3%A9", "%ff", "%2", "__proto__"], 10),
  rarely(";"),
  rarely(":"),
  rarely({ maxKeys: 2 }),
]);

compareCalls("IP addresses are read", {}, net, nodeNet, () => [
  (module, text) => {
    const list = new module.BlockList();
    list.addSubnet("1.2.3.9", 24);
    list.addRange("::1", "::ff", "ipv6");
    list.addSubnet("ab::", 16, "ipv6");
    return [module.isIP(text), list.check(text), text.includes("%") || list.check(text, "ipv6")];
  },
  textOf(["1:", "ab:", "0:0:0:", "::", ":", "::ffff:"], 5) + pick(["1", "", "1.2.3.4", "1.2.4.255", "1.2.3.04", "256.1.1.1", "12345", "f%eth0"]),
]);

const anyUrl = () =>
  pick(["http://", "HTTPS://", "https://", "postgres://", "//", "/", "", "mailto:", "file:///"]) +
  pick(["", "", "ada:p%40ss@"]) +
  pick(["Example.com", "a.b:8080", "[::1]:80", "bücher.de", "a", ""]) +
  textOf(["/a", "/b.c", "/..", "/.", "/", "/é x", "?q=1", "?&r='2'", "#top", "\\d", "/@"], 5);

compareCalls("url.parse works", SAME_NODE, url, nodeUrl, () => [
  (module, ...values) => [module.parse(...values), module.format({ ...module.parse(...values), host: null, search: null })],
  anyUrl(),
  rarely(true),
  rarely(true),
]);

compareCalls("url.resolve works", SAME_NODE, url, nodeUrl, () => [
  (module, from, to) => module.resolve(from, to),
  pick(["http://a.b", "https://u:p@a/b/c?q#h", "https://a/b/c/", "/one/two"]),
  pick([anyUrl(), textOf(["a", "../", "./", "/", "..", "?q", "#h"], 5)]),
]);

compareCalls("media types are read", SAME_NODE, MIMEType, util.MIMEType, () => [
  (Type, text) => [new Type(text), [...new Type(text).params]],
  pick(["Text/HTML", " a/b+json ", "a", "a/"]) + textOf(["; Charset=UTF-8", ';b="x; \\"y"', ";c", ";d=", ";b=2 ", ";e=a b"], 4),
]);

function anyValue(depth) {
  const items = () => Array.from({ length: below(3) }, () => anyValue(depth - 1));
  if (depth === 0) return pick([0, -0, "0", NaN, null, undefined]);

  return pick([
    items,
    () => ({ ...items() }),
    () => Object.assign(Object.create(null), items()),
    () => new Set(items().filter((item) => item !== "0" && item !== undefined)),
    () => new Map(items().map((item) => [pick(["a", {}]), item])),
    () => pick([new Date(below(2)), new RegExp(pick("ab")), new Error(pick("ab")), Object(below(2)), pick([Buffer, Uint8Array]).from([below(2)])]),
  ])();
}

const nodeEqual = (left, right, isStrict) => !outcomeOf(() => (isStrict ? assert : loose).deepEqual(left, right)).error;
compareCalls("values are deeply equal", SAME_NODE, isDeepEqual, nodeEqual, () => {
  const left = anyValue(below(4));
  return [(equal, ...values) => equal(...values), left, pick([structuredClone(left), anyValue(below(3))]), pick([true, false])];
});
