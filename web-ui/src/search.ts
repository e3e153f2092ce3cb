// Parses and writes query strings. Each page picks the parameters it knows and ignores the rest, so an old or mistyped
// URL still opens.
import type { Zone } from "./time";

type Raw = Record<string, unknown>;

export function parseSearch(text: string): Raw {
  return Object.fromEntries(new URLSearchParams(text));
}

export function stringifySearch(search: Raw): string {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(search)) {
    if (value !== undefined && value !== null && value !== "") parameters.set(name, String(value));
  }
  // A cursor has one comma per partition. Escaping them could push the URL past a proxy's length limit.
  const text = parameters.toString().replaceAll("%2C", ",");
  return text === "" ? "" : `?${text}`;
}

export interface ZoneSearch {
  zone?: Zone;
}

export function zoneOf(raw: Raw): ZoneSearch {
  return raw.zone === "utc" || raw.zone === "local" ? { zone: raw.zone } : {};
}

export function textOf(raw: Raw, name: string): string | undefined {
  const value = raw[name];
  return typeof value === "string" && value !== "" ? value : undefined;
}

export function countOf(raw: Raw, name: string, max = Number.MAX_SAFE_INTEGER): number | undefined {
  const text = String(raw[name] ?? "");
  const count = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  return Number.isSafeInteger(count) && count <= max ? count : undefined;
}

export function oneOf<Value extends string>(raw: Raw, name: string, values: readonly Value[]): Value | undefined {
  return values.find((value) => value === raw[name]);
}
