// Global keyboard shortcuts. They are disabled in text fields and while a dialog is open.
import { useRouter } from "@tanstack/react-router";
import { useEffect } from "react";
import { PAGES } from "./pages";

/** The longest delay between the keys of a two-key shortcut. */
const PAIR_MS_MAX = 1500;

export const KEYS: [keys: string, what: string][] = [
  ["/", "Focus the filter"],
  ...PAGES.map(({ key, name }): [string, string] => [`g ${key}`, name]),
  ["j, k", "Next or previous message"],
  ["Enter", "Open the message"],
  ["Esc", "Close the message or dialog"],
  ["?", "Show this list"],
];

function isTyping(target: EventTarget | null): boolean {
  return target instanceof HTMLElement && target.closest("input:not([type=radio], [type=checkbox]), select, textarea, [data-editor]") !== null;
}

export function useKeyboard(onHelp: () => void): void {
  const router = useRouter();
  useEffect(() => {
    let pairBegan = Number.NEGATIVE_INFINITY;
    const onKey = (event: KeyboardEvent) => {
      const { key, ctrlKey, metaKey, altKey } = event;
      if (ctrlKey || metaKey || altKey || isTyping(event.target)) return;
      if (document.querySelector("dialog[open]") !== null) return;
      const destination = event.timeStamp - pairBegan < PAIR_MS_MAX ? PAGES.find((page) => page.key === key)?.to : undefined;
      pairBegan = key === "g" && destination === undefined ? event.timeStamp : Number.NEGATIVE_INFINITY;
      if (destination !== undefined) {
        event.preventDefault();
        void router.navigate({ to: destination });
      } else if (key === "/") {
        event.preventDefault();
        document.querySelector<HTMLElement>("[data-filter]")?.focus();
      } else if (key === "?") onHelp();
    };
    document.addEventListener("keydown", onKey);
    return () => document.removeEventListener("keydown", onKey);
  }, [router, onHelp]);
}
