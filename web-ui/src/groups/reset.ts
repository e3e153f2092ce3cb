// Turns the reset page's query parameters into a request, and describes the effect of a reset.
import { formatQuantity } from "../format";
import type { Reset, ResetRequest } from "./queries";
import type { ResetSearch } from "./search";

/** Thousands separators are allowed, because the pages show offsets with them. */
const INTEGER = /^[+-]?(\d+|\d{1,3}(,\d{3})+)$/;

/** Null while the target's value is missing or invalid. */
export function requestOf({ to = "earliest", value = "", topic, partition }: ResetSearch): ResetRequest | null {
  const scope = { topic, partitions: topic === undefined || partition === undefined ? undefined : [partition] };
  if (to === "earliest" || to === "latest") return { to, ...scope };
  const number = INTEGER.test(value.trim()) ? Number(value.replaceAll(",", "")) : Number.NaN;
  if (!Number.isSafeInteger(number) || (number < 0 && to !== "shift")) return null;
  return { to, [to]: number, ...scope };
}

/** A phrase such as `skip 5 messages`, or null if no offset changes. */
export function effectOf({ skipped, repeated, partitions }: Pick<Reset, "skipped" | "repeated" | "partitions">): string | null {
  const changed = partitions.filter((change) => change.old !== change.new).length;
  if (changed === 0) return null;
  const effects = [
    skipped > 0 && `skip ${formatQuantity(skipped, "message")}`,
    repeated > 0 && `read ${formatQuantity(repeated, "message")} again`,
  ];
  return effects.filter(Boolean).join(" and ") || `get ${formatQuantity(changed, "new offset")}`;
}
