// The frame around every page: navigation, time zone, theme and keyboard shortcuts.
import { Link, Outlet } from "@tanstack/react-router";
import { useCallback, useState } from "react";
import { serverUrl } from "../api/client";
import type { Zone } from "../time";
import { Dialog } from "./Dialog";
import { KEYS, useKeyboard } from "./keyboard";
import styles from "./Shell.module.css";
import { changeSettings, type Theme, useSettings } from "./settings";
import { useZone } from "./zone";

export function Shell() {
  const [showsHelp, setShowsHelp] = useState(false);
  const { theme } = useSettings();
  const [zone, setZone] = useZone();
  useKeyboard(useCallback(() => setShowsHelp(true), []));
  return (
    <>
      <a className={styles.skip} href="#main" onClick={skip}>
        Skip to content
      </a>
      <header className={styles.bar}>
        <Link to="/" className={styles.name}>
          <img src="./icon.svg" alt="" width="22" height="22" /> Millstream
        </Link>
        <nav className={styles.nav} aria-label="Pages">
          <Link to="/" activeOptions={{ exact: true, includeSearch: false }}>
            Overview
          </Link>
          <Link to="/topics" activeOptions={{ includeSearch: false }}>
            Topics
          </Link>
          <Link to="/processors" activeOptions={{ includeSearch: false }}>
            Processors
          </Link>
          <Link to="/brokers" activeOptions={{ includeSearch: false }}>
            Brokers
          </Link>
          <a href={serverUrl("/docs")}>API</a>
        </nav>
        <div className={styles.end}>
          <select aria-label="Time zone" value={zone} onChange={(event) => setZone(event.target.value as Zone)}>
            <option value="local">Local time</option>
            <option value="utc">UTC</option>
          </select>
          <select
            aria-label="Theme"
            value={theme}
            onChange={(event) => changeSettings({ theme: event.target.value as Theme })}
          >
            <option value="system">System theme</option>
            <option value="light">Light</option>
            <option value="dark">Dark</option>
          </select>
          <button type="button" aria-label="Keyboard shortcuts" onClick={() => setShowsHelp(true)}>
            ?
          </button>
        </div>
      </header>
      <main id="main" className={styles.main} tabIndex={-1}>
        <Outlet />
      </main>
      {showsHelp && (
        <Dialog title="Keyboard shortcuts" onClose={() => setShowsHelp(false)}>
          <dl className="facts">
            {KEYS.map(([keys, what]) => (
              <div key={keys} style={{ display: "contents" }}>
                <dt>
                  <kbd>{keys}</kbd>
                </dt>
                <dd>{what}</dd>
              </div>
            ))}
          </dl>
        </Dialog>
      )}
    </>
  );
}

/** A plain fragment link would resolve against `<base href>` and leave the current page. */
function skip(event: React.MouseEvent) {
  event.preventDefault();
  document.getElementById("main")?.focus();
}
