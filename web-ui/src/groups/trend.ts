// Describes where a group's lag is heading, and what to do about it.
import { formatCount, formatSpan } from "../format";
import type { GroupStats } from "./queries";

/** Lag is sampled, so a delay is not known to the millisecond. */
export function formatDelay(millis: number | null): string {
  return millis !== null && millis < 2000 ? "< 2 s" : formatSpan(millis);
}

/** A range if the group has committed no offset in some of its partitions. */
export function formatLag({ lag, lag_range: range }: Pick<GroupStats, "lag" | "lag_range">): string {
  return range ? `${formatCount(range.min)} to ${formatCount(range.max)}` : formatCount(lag);
}

export interface Trend {
  text: string;
  /** Present if the group will not catch up by itself. */
  remedy?: string;
}

export function trendOf(group: Pick<GroupStats, "trend" | "behind" | "members" | "lag" | "rate_read" | "catch_up_ms">): Trend {
  const capacity = group.behind ? "Add consumers or speed them up." : undefined;
  switch (group.trend) {
    case "keeping_up":
      return { text: group.members === 0 && !group.rate_read ? "idle" : "keeping up" };
    case "catching_up":
      return { text: group.catch_up_ms === null ? "catching up" : `catching up in about ${formatSpan(group.catch_up_ms)}` };
    case "steady":
      return { text: "not catching up", remedy: capacity };
    case "falling_behind":
      return { text: "lag growing", remedy: capacity };
    case "stalled":
      return group.members === 0
        ? { text: "not consuming", remedy: "Start its consumers, or delete the group if it is unused." }
        : { text: "not committing", remedy: "Check the logs of its consumers." };
    case "unknown":
      return { text: group.lag === null ? "lag unknown" : "measuring" };
  }
}
