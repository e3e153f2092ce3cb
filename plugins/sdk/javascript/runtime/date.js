// Wraps the engine's Date, to correct how it parses and to notice when a build reads the clock.

import { missed } from "../host.js";

const EngineDate = Date;
/** Databases write such a date for "none". QuickJS reads it as one in the year 2000. */
const ZERO_MONTH_OR_DAY = /\s*\d{4}[-/](00?[-/]|\d\d?[-/]00?(?!\d))/y;

export function installDate() {
  /** @param {any[]} values */
  function WrappedDate(...values) {
    if (!new.target) return String(new EngineDate(now()));

    if (values.length === 0) values[0] = now();
    else if (values.length === 1 && typeof values[0] === "string") values[0] = parse(values[0]);
    return Reflect.construct(EngineDate, values, new.target);
  }

  Object.defineProperties(WrappedDate, Object.getOwnPropertyDescriptors(EngineDate));
  Object.assign(WrappedDate, { now, parse });
  EngineDate.prototype.constructor = WrappedDate;
  Object.assign(globalThis, { Date: WrappedDate });
}

function now() {
  missed.add("clock");
  return EngineDate.now();
}

/** @param {string} text */
function parse(text) {
  ZERO_MONTH_OR_DAY.lastIndex = 0;
  if (ZERO_MONTH_OR_DAY.test(text)) return NaN;

  // RFC 3339 also allows `t` and `z`.
  return EngineDate.parse(text) || EngineDate.parse(String(text).toUpperCase());
}
