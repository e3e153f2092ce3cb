// The reason for a rejection or a fault, with its times in the selected zone.
import { withCode } from "../parts/Todo";
import { useZone } from "../parts/zone";
import { briefReason, withDates } from "./describe";

export function Reason({ text }: { text: string | null | undefined }) {
  const [zone] = useZone();
  return withCode(withDates(briefReason(text), zone));
}
