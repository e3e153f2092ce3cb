#!/usr/bin/env node
// Tests the parts of the JavaScript SDK that need no host: the stored form of accumulators, long numbers, and Intl against Node's.

import assert from "node:assert/strict";
import { test } from "node:test";

import { hasLongNumber } from "../../plugins/sdk/javascript/json.js";
import * as kinds from "../../plugins/sdk/javascript/plugin.js";
import { collator } from "../../plugins/sdk/javascript/runtime/intl/collation.js";
import { dateFormat } from "../../plugins/sdk/javascript/runtime/intl/dates.js";
import { LAYOUTS } from "../../plugins/sdk/javascript/runtime/intl/layouts.js";
import { data } from "../../plugins/sdk/javascript/runtime/intl/locales.js";
import { numberFormat } from "../../plugins/sdk/javascript/runtime/intl/numbers.js";
import { findClassesWith, fromStored, toStored } from "../../plugins/sdk/javascript/stored.js";
import "./javascript-node.mjs";

const ROUNDS = Number(process.env.ROUNDS ?? 1500);
const LOCALES = Object.keys(data.locales);
const SAME_LOCALE_DATA = { skip: process.versions.cldr !== data.cldr && `the data is from CLDR ${data.cldr}` };

let seed = 1;
const below = (end) => (seed = (seed * 48271) % 0x7fffffff) % end;
const pick = (items) => items[below(items.length)];
const several = (make) => Array.from({ length: below(4) }, make);

class Total {
  sum = 0;
  add(amount) {
    this.sum += amount;
  }
}
class Hidden {
  #sum = 0;
  sum() {
    return this.#sum;
  }
}
class Counter extends Map {}
findClassesWith((name) => ({ Total, Hidden, Counter })[name]);

const TEXTS = ["", "a", "js:", "Set", "Same", "__proto__", "toJSON", "0", "7", "é🙂", "\ud800", "\0"];
const JSON_LEAVES = [...TEXTS, null, true, false, 0, -1.5, 1e21, 5e-324];
const fields = (make) => Object.fromEntries(several(() => [pick(TEXTS), make()]));

function jsonValue(depth) {
  const inner = () => jsonValue(depth - 1);
  return depth === 0 || below(4) === 0 ? pick(JSON_LEAVES) : pick([several, fields])(inner);
}

function anyValue(depth, earlier) {
  if (depth === 0) return pick([...JSON_LEAVES, undefined, NaN, Infinity, -Infinity, -0, 1n, -(2n ** 70n)]);

  const inner = () => anyValue(below(depth), earlier);
  const value = pick([
    () => several(inner),
    () => fields(inner),
    () => pick([null, ...earlier]),
    () => new Set(several(inner)),
    () => new Map(several(() => [inner(), inner()])),
    () => Object.setPrototypeOf(fields(inner), pick([null, Total.prototype])),
    () => Object.assign(several(inner), { [pick([5, "extra"])]: inner() }),
    () => pick([new Date(below(1e9) * 999), /a\/b/giu, Uint8Array.of(1, 2).buffer, BigInt64Array.of(-1n)]),
    () => pick([Buffer, Uint8Array, Int16Array, Float64Array]).from(several(() => pick([1, -0, 300, Infinity]))),
  ])();
  earlier.push(value);
  return value;
}

test("any value comes back as it was", () => {
  for (let round = 0; round < 4 * ROUNDS; round++) {
    const value = anyValue(below(6), []);
    const stored = Buffer.from(toStored(value)).toString();

    assert.deepEqual(fromStored(stored), value, stored);
    assert.equal(toStored(fromStored(stored)), stored);
  }
});

test("plain JSON is stored and read as plain JSON", () => {
  for (let round = 0; round < ROUNDS; round++) {
    const value = jsonValue(4);

    assert.equal(toStored(value), JSON.stringify(value));
    assert.deepEqual(fromStored(JSON.stringify(value)), value);
  }
});

test("the stored form stays the same, and keeps shared objects and cycles", () => {
  const stored = 'js:{"all":["Array",["class Total",{"sum":0}]],"best":["Same",2],"own":["Set",["Same",0],["BigInt","1"]]}';
  const value = fromStored(stored);

  assert.ok(value.best instanceof Total && value.best === value.all[0] && value.own.has(value));
  assert.equal(toStored(value), stored);
});

test("what cannot come back is refused by name", () => {
  class Local extends Total {}
  const refused = {
    function: () => 1,
    symbol: Symbol(),
    WeakMap: new WeakMap(),
    Promise: Promise.resolve(),
    Iterator: [].values(),
    RangeError: new RangeError(),
    Hidden: new Hidden(),
    Counter: new Counter(),
    Local: new Local(),
    levels: Array.from({ length: 500 }).reduce((inner) => [inner], 1),
    "getter mean": { get mean() { return 1; } },
  };
  for (const [name, value] of Object.entries(refused)) assert.throws(() => toStored({ value }), new RegExp(name));
});

test("dates are formatted as in Node", SAME_LOCALE_DATA, () => {
  const zones = ["UTC", "Europe/Berlin", "Europe/London", "America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe"];

  for (let round = 0; round < ROUNDS; round++) {
    const locale = pick(LOCALES);
    const { dates, times } = pick(LAYOUTS);
    const options = { ...JSON.parse(pick(dates)), ...JSON.parse(pick(times)), timeZone: pick(zones) };
    if (locale === "en-US" && options.minute) options.timeZoneName = pick([undefined, "short", "shortOffset", "longOffset"]);
    const date = new Date(Date.UTC(1975, 0) + below(1.5e9) * 1000);
    const context = JSON.stringify([locale, options, date]);

    const ours = dateFormat("Intl.DateTimeFormat", locale, options);
    assert.deepEqual(ours.formatToParts(date), new Intl.DateTimeFormat(locale, options).formatToParts(date), context);

    // Versions of Node differ in how `hour12` writes noon and midnight.
    if (options.timeZone === "UTC" && date.getUTCHours() % 12 !== 0 && locale !== "ko-KR") options.hour12 = pick([true, false]);
    const hasStyle = options.dateStyle || options.timeStyle;
    const call = hasStyle ? "toLocaleString" : pick(["toLocaleString", "toLocaleDateString", "toLocaleTimeString"]);
    assert.equal(dateFormat(call, locale, options).format(date), date[call](locale, options));
  }
});

test("numbers are formatted as in Node", SAME_LOCALE_DATA, () => {
  for (let round = 0; round < ROUNDS; round++) {
    const locale = pick(LOCALES);
    const value = pick([(below(2e6) - 1e6) / 10 ** below(9), pick([0, -0, 1.005, 999.9995, 1e21, 1e-7, 2n ** 64n, "1.25"])]);
    const options = {
      style: pick(["decimal", "percent", "currency"]),
      currency: pick(["USD", "EUR", "JPY", "CHF"]),
      minimumFractionDigits: pick([undefined, 0, 1]),
      maximumFractionDigits: pick([undefined, 1, 2, 5]),
      minimumIntegerDigits: pick([undefined, 2]),
      useGrouping: pick([undefined, true, false]),
    };
    assert.equal(numberFormat("", locale, options).format(value), new Intl.NumberFormat(locale, options).format(value));
  }
});

test("texts are ordered as in Node", SAME_LOCALE_DATA, () => {
  const alphabets = ["aAäÄáåæÆeéE", "sSßšş", "oOöøØœeőơ", "0019a.-_ ", "lłľdđďIİıi", data.collation.characters];

  for (let round = 0; round < 4 * ROUNDS; round++) {
    const alphabet = pick(alphabets);
    const texts = [0, 1].map(() => several(() => pick(alphabet)).join(""));
    const locale = pick(["en", "de", "fr"]);
    const options = { numeric: pick([true, false]), sensitivity: pick([undefined, "base", "accent"]) };

    const expected = new Intl.Collator(locale, options).compare(...texts);
    assert.equal(collator("", locale, options).compare(...texts), expected, JSON.stringify([texts, options]));
  }
});

test("a long number is found at any position, and only within the value", () => {
  for (let round = 0; round < ROUNDS; round++) {
    const text = several(() => "x".repeat(below(20)) + "90071992547409.93".slice(below(6))).join(",");
    assert.equal(hasLongNumber(Buffer.from(`11${text}11`), 2, text.length), /[\d.]{16}/.test(text), text);
  }
});

test("a definition's error has the signature of each missing function", () => {
  const signatures = {
    transform: /transform\(row, output\)/,
    aggregator: /read\(row\).*begin\(\).*fold\(accumulator, input\).*merge\(left, right\).*encode\(accumulator\)/,
    joiner: /join\(left, right, output\)/,
    validator: /validate\(topic, row\)/,
    partitioner: /partition\(row, partitionCount\)/,
    serde: /encode\(value\)/,
  };
  for (const [kind, expected] of Object.entries(signatures)) {
    assert.throws(() => kinds[kind]({ name: "a", decode() {} }), expected);
  }
});
