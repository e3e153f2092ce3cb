// Shows the page once the user is known, and asks for a login where one is needed.
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { Outlet } from "@tanstack/react-router";
import { lazy, Suspense, useEffect, useState } from "react";
import { needsLogin, whoamiQuery } from "../access/identity";
import { whenRefused } from "../api/session";
import { Loading } from "../parts/Notice";

const LoginPage = lazy(async () => ({ default: (await import("../access/Login")).LoginPage }));
const LoginDialog = lazy(async () => ({ default: (await import("../access/Login")).LoginDialog }));

/** Whether no user is known yet, and whether the node has asked for one. A failure that is not about the login counts as neither. */
export function useLogin(): { isUnknown: boolean; isNeeded: boolean } {
  const { data, error, isPending, errorUpdateCount } = useQuery(whoamiQuery);
  // A query without data forgets its error during each new attempt.
  const [wasNeeded, setNeeded] = useState(false);
  const isNeeded = isPending && errorUpdateCount > 0 ? wasNeeded : needsLogin(error);
  if (isNeeded !== wasNeeded) setNeeded(isNeeded);
  return { isUnknown: data === undefined && (isNeeded || (isPending && errorUpdateCount === 0)), isNeeded };
}

export function LoginGate() {
  const queries = useQueryClient();
  const { isUnknown, isNeeded } = useLogin();
  // Each closing of the dialog makes a new one, because the page cannot work without a login.
  const [closings, setClosings] = useState(0);
  useEffect(() => whenRefused(() => void queries.invalidateQueries({ ...whoamiQuery, exact: true }, { cancelRefetch: false })), [queries]);
  if (isUnknown) return <Suspense>{isNeeded ? <LoginPage /> : <Loading what="the page" />}</Suspense>;
  return (
    <>
      <Outlet />
      <Suspense>{isNeeded && <LoginDialog key={closings} title="Your session has ended" onClose={() => setClosings(closings + 1)} />}</Suspense>
    </>
  );
}
