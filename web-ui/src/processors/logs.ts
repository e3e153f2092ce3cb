// Log levels and the query parameters of the Logs tab.
import type { Schemas } from "../api/client";
import { oneOf, type ZoneSearch, zoneOf } from "../search";

export type LogEntry = Schemas["ProcessorLogEntry"];

export const LEVELS = ["trace", "debug", "info", "warn", "error"] as const;
export type Level = (typeof LEVELS)[number];

export interface LogsSearch extends ZoneSearch {
  /** The lowest level to show; all if absent. */
  level?: Level;
}

export function logsSearch(raw: Record<string, unknown>): LogsSearch {
  return { ...zoneOf(raw), level: oneOf(raw, "level", LEVELS) };
}

export function isShown(entry: LogEntry, lowest: Level | undefined): boolean {
  return lowest === undefined || LEVELS.indexOf(entry.level) >= LEVELS.indexOf(lowest);
}
