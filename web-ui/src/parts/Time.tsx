// A timestamp in the selected time zone.
import { formatTime, type Millis } from "../time";
import { useZone } from "./zone";

export function Time({ millis }: { millis: Millis }) {
  const [zone] = useZone();
  return <span className="mono nowrap">{formatTime(millis, zone)}</span>;
}
