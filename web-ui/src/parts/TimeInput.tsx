// A date and time input. It becomes a text input if its initial value is a timestamp that is not a date.
import { type ComponentProps, useState } from "react";
import { parseMillis } from "../time";

export function TimeInput(properties: ComponentProps<"input"> & { value: string }) {
  const [isNumber] = useState(parseMillis(properties.value) !== null);
  return isNumber ? <input {...properties} inputMode="numeric" /> : <input {...properties} type="datetime-local" step="0.001" />;
}
