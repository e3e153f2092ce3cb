// User preferences, kept in local storage: the theme and the default time zone.
import { useSyncExternalStore } from "react";
import type { Zone } from "../time";

export type Theme = "system" | "light" | "dark";

interface Settings {
  theme: Theme;
  zone: Zone;
}

const STORAGE_KEY = "millstream.ui";
const listeners = new Set<() => void>();

function load(): Settings {
  let stored: Partial<Settings> = {};
  try {
    stored = JSON.parse(localStorage.getItem(STORAGE_KEY) ?? "{}") as Partial<Settings>;
  } catch {
    // Storage is unavailable or holds invalid JSON. Use the defaults.
  }
  return {
    theme: stored.theme === "light" || stored.theme === "dark" ? stored.theme : "system",
    zone: stored.zone === "utc" ? "utc" : "local",
  };
}

let settings = load();

function applyTheme(): void {
  if (settings.theme === "system") delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = settings.theme;
}
applyTheme();

export function changeSettings(change: Partial<Settings>): void {
  settings = { ...settings, ...change };
  try {
    localStorage.setItem(STORAGE_KEY, JSON.stringify(settings));
  } catch {
    // Storage is unavailable. The change lasts until the page is reloaded.
  }
  applyTheme();
  for (const listener of listeners) listener();
}

function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

const systemDark = matchMedia("(prefers-color-scheme: dark)");
systemDark.addEventListener("change", () => {
  for (const listener of listeners) listener();
});

/** The theme in effect, for canvas drawings, which CSS does not recolor. */
export function useColorScheme(): "light" | "dark" {
  return useSyncExternalStore(subscribe, () => {
    if (settings.theme !== "system") return settings.theme;
    return systemDark.matches ? "dark" : "light";
  });
}

export function useSettings(): Settings {
  return useSyncExternalStore(subscribe, () => settings);
}
