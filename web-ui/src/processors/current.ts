// Passes the loaded processor from its page to the tabs.
import { createContext, use } from "react";
import type { Processor } from "./queries";

export const CurrentProcessor = createContext<Processor | null>(null);

export function useProcessor(): Processor {
  const processor = use(CurrentProcessor);
  if (processor === null) throw new Error("a processor tab is rendered outside of its page");
  return processor;
}
