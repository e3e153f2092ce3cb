// Delays a typed text, so that a request is sent only after a pause in typing.
import { useEffect, useState } from "react";

const TYPING_PAUSE_MS = 400;

export function useSettled<Value extends string | boolean>(value: Value): Value {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}
