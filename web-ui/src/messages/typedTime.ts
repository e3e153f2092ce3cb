// Times in text inputs. Unlike the browser's date picker, these take a time pasted from a log and have a 24-hour clock.
import { fieldOfTime, type Millis, timeOfField, type Zone } from "../time";

export const TIME_HINT = "Enter a time such as 2026-01-31 14:30, in 1970 or later";

export function typedTime(millis: Millis, zone: Zone): string {
  return fieldOfTime(millis, zone)
    .replace("T", " ")
    .replace(/:00\.000$/, "");
}

export function parseTypedTime(text: string, zone: Zone): Millis | undefined {
  const millis = timeOfField(text, zone);
  return millis === null || millis < 0 ? undefined : millis;
}
