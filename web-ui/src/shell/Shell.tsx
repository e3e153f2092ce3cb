// The frame around every page: navigation, time zone, theme and keyboard shortcuts.
import { useQuery } from "@tanstack/react-query";
import { Link, useMatchRoute } from "@tanstack/react-router";
import { Fragment, type MouseEvent, useCallback, useState } from "react";
import { CLUSTER, userName, useRight, whoamiQuery } from "../access/identity";
import { serverUrl } from "../api/client";
import { overviewQuery } from "../brokers/queries";
import { formatCount, formatQuantity } from "../format";
import { attentionOf, useProcessorsFor } from "../overview/attention";
import { Dialog } from "../parts/Dialog";
import { Icon } from "../parts/Icon";
import { changeSettings, type Theme, useSettings } from "../parts/settings";
import { useZone } from "../parts/zone";
import { useRegistry } from "../schemas/queries";
import type { Zone } from "../time";
import { KEYS, useKeyboard } from "./keyboard";
import { LoginGate, useLogin } from "./LoginGate";
import { PAGES } from "./pages";

export function Shell() {
  const [showsHelp, setShowsHelp] = useState(false);
  const { isUnknown } = useLogin();
  useKeyboard(useCallback(() => setShowsHelp(true), []));
  return (
    <>
      <header className="bar">
        <a className="skip" href="#main" onClick={skip}>
          Skip to content
        </a>
        <Link to="/" className="brand">
          <Icon name="brand" />
          Millstream
        </Link>
        {!isUnknown && <Navigation />}
        <div className="tools">
          <a href={serverUrl("/docs")}>API</a>
          <Preferences />
          <Account />
          <button type="button" className="keys" aria-label="Keyboard shortcuts" onClick={() => setShowsHelp(true)}>
            ?
          </button>
        </div>
      </header>
      <main id="main" tabIndex={-1}>
        <LoginGate />
      </main>
      {showsHelp && (
        <Dialog title="Keyboard shortcuts" onClose={() => setShowsHelp(false)}>
          <dl className="facts">
            {KEYS.map(([keys, what]) => (
              <Fragment key={keys}>
                <dt>
                  <kbd>{keys}</kbd>
                </dt>
                <dd>{what}</dd>
              </Fragment>
            ))}
          </dl>
        </Dialog>
      )}
    </>
  );
}

function Navigation() {
  const describes = useRight("Describe", CLUSTER);
  const { attention, faults = [] } = useQuery({ ...overviewQuery, enabled: describes }).data ?? {};
  const counts: Partial<Record<string, number>> = { ...attention, ...attentionOf(faults, useProcessorsFor(faults)) };
  const isShown: Partial<Record<string, boolean>> = { overview: describes, brokers: describes, schemas: useRegistry().isServed };
  const matchRoute = useMatchRoute();
  const showsQueues = matchRoute({ to: "/queues", fuzzy: true }) !== false;
  const showsSource = matchRoute({ to: "/sources/$source" }) !== false;
  const showsSink = matchRoute({ to: "/sinks/$sink" }) !== false;
  return (
    <nav className="nav" aria-label="Pages">
      {PAGES.filter(({ area }) => isShown[area] ?? true).map(({ area, name, to }) => {
        const count = counts[area] ?? 0;
        const description = count > 0 ? `${formatQuantity(count, "needs", "need")} attention` : undefined;
        return (
          <Link
            key={area}
            to={to}
            title={description}
            activeOptions={{ exact: to === "/", includeSearch: false }}
            aria-current={(showsQueues && area === "groups") || ((showsSource || showsSink) && area === "pipelines") ? "page" : undefined}
          >
            <Icon name={area} />
            <span className="label">{name}</span>
            {count > 0 && (
              <span className="count" aria-hidden="true" data-attention={area}>
                {formatCount(count)}
              </span>
            )}
          </Link>
        );
      })}
    </nav>
  );
}

/** A node without logins and ACLs has no users to show. */
function Account() {
  const { data: user } = useQuery(whoamiQuery);
  if (user === undefined || (user.login === "none" && !user.has_authorizer)) return null;
  const name = user.login === "none" ? "Not logged in" : userName(user.principal);
  return (
    <Link to="/access" className="account" aria-label={`Access: ${name}`} title={`Access: ${name}`}>
      <Icon name="user" />
      <span>{name}</span>
    </Link>
  );
}

function Preferences() {
  const { theme } = useSettings();
  const [zone, setZone] = useZone();
  return (
    <>
      <span className="menu">
        <span aria-hidden="true">{zone === "utc" ? "UTC" : "Local time"}</span>
        <select aria-label="Time zone" value={zone} onChange={(event) => setZone(event.target.value as Zone)}>
          <option value="local">Local time</option>
          <option value="utc">UTC</option>
        </select>
      </span>
      <span className="menu">
        <Icon name="theme" />
        <select aria-label="Theme" value={theme} onChange={(event) => changeSettings({ theme: event.target.value as Theme })}>
          <option value="system">System theme</option>
          <option value="light">Light</option>
          <option value="dark">Dark</option>
        </select>
      </span>
    </>
  );
}

/** A plain fragment link would resolve against `<base href>` and leave the current page. */
function skip(event: MouseEvent) {
  event.preventDefault();
  document.getElementById("main")?.focus();
}
