// What the redrive dialogs of processors and sinks say before and after a redrive.
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity } from "../format";
import { Note } from "../parts/Notice";

const GROUP_NAMES_MAX = 5;
const RIGHT_SIDE = "records from the right side of a join cannot be redriven. Write them again yourself, then pass over them here.";

export function Readers({ usage: { groups, complete } }: { usage: Schemas["TopicUsage"] }) {
  if (groups.length === 0 && complete) return null;
  const names = groups.slice(0, GROUP_NAMES_MAX).map(({ group }) => group);
  if (groups.length > names.length) names.push(`${formatCount(groups.length - names.length)} more`);
  return (
    <Note tone="warn">
      Consumer groups of this topic will read the records a second time{names.length > 0 && `: ${names.join(", ")}`}.
      {!complete && " Some groups could not be checked."}
    </Note>
  );
}

/** `rejectedAgain` says what to do about records that were already redriven once. */
export function progressText({ sent, skipped, remaining, held, held_because: cause }: Schemas["Redriven"], rejectedAgain: string): string {
  const holds = { rejected_again: rejectedAgain, right_side: RIGHT_SIDE };
  const sentences = [
    `Sent ${formatQuantity(sent, "record")}.`,
    skipped > 0 && `Skipped ${formatCount(skipped)}: results, duplicates and incomplete records cannot be redriven.`,
    remaining > 0 && `${formatCount(remaining)} remaining.`,
    cause !== undefined && `Held back ${formatCount(held)}, because ${holds[cause]}`,
  ];
  return sentences.filter(Boolean).join(" ");
}
