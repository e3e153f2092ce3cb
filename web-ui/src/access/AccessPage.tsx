// The head and the tabs of the access page, and its first tab: the user's own rights.
import { useMutation, useQuery } from "@tanstack/react-query";
import { Link, Outlet } from "@tanstack/react-router";
import { useState } from "react";
import { api, responseBody } from "../api/client";
import { uiRoot } from "../base";
import { useIsWorker } from "../brokers/queries";
import { PageHead } from "../parts/Head";
import { Note, ProblemNotice, QueryState } from "../parts/Notice";
import { Rows } from "../parts/Rows";
import { ACL_COLUMNS, aclText } from "./AclsPage";
import { CLUSTER, loginMethodsQuery, userName, useRight, type Whoami, whoamiQuery } from "./identity";
import { LoginDialog } from "./Login";

export function AccessPage() {
  const { data: user } = useQuery(whoamiQuery);
  const hasLogins = useQuery(loginMethodsQuery).data?.password === true;
  const [describes, describesConfigs, isWorker] = [useRight("Describe", CLUSTER), useRight("DescribeConfigs", CLUSTER), useIsWorker()];
  const [isLoggingIn, setLoggingIn] = useState(false);
  const loggingOut = useMutation({
    mutationFn: () => responseBody(api.POST("/api/v1/logout", { body: {} })),
    // A new page has nothing left of this user's data.
    onSuccess: () => location.assign(uiRoot),
  });
  const isAnonymous = user?.login === "none";
  const tabs = [
    { name: "Your rights", to: "/access", isShown: true },
    { name: "Tokens", to: "/access/tokens", isShown: !isAnonymous && !isWorker },
    { name: "Users", to: "/access/users", isShown: describes && !isWorker },
    { name: "ACLs", to: "/access/acls", isShown: describes && !isWorker && user?.has_authorizer === true },
    { name: "Quotas", to: "/access/quotas", isShown: describesConfigs },
  ] as const;
  return (
    <>
      <PageHead title="Access" summary={user && (isAnonymous ? "You are not logged in." : `You are logged in as ${userName(user.principal)}.`)}>
        {isAnonymous && hasLogins && (
          <button type="button" className="button primary" onClick={() => setLoggingIn(true)}>
            Log in
          </button>
        )}
        {(user?.login === "session" || user?.login === "password") && (
          <button type="button" className="button" disabled={loggingOut.isPending} onClick={() => loggingOut.mutate()}>
            Log out
          </button>
        )}
      </PageHead>
      {loggingOut.isError && <ProblemNotice error={loggingOut.error} title="Could not log out" />}
      <nav className="tabs" aria-label="Access tabs">
        {tabs
          .filter(({ isShown }) => isShown)
          .map(({ name, to }) => (
            <Link key={to} to={to} activeOptions={{ exact: true, includeSearch: false }}>
              {name}
            </Link>
          ))}
      </nav>
      <Outlet />
      {isLoggingIn && <LoginDialog title="Log in" onClose={() => setLoggingIn(false)} />}
    </>
  );
}

export function RightsPage() {
  const query = useQuery(whoamiQuery);
  const { data: user } = query;
  const sentence = user && summaryOf(user);
  return (
    <>
      <QueryState query={query} what="your rights" />
      {sentence !== undefined && <Note>{sentence}</Note>}
      {user !== undefined && sentence === undefined && <Rows label="Your ACLs" columns={ACL_COLUMNS} rows={user.acls} rowKey={aclText} />}
    </>
  );
}

function summaryOf({ has_authorizer: hasAuthorizer, super_user: isSuperUser, acls }: Whoami): string | undefined {
  if (!hasAuthorizer) return "This node has no authorizer, so every user may do everything.";
  if (isSuperUser) return "You are a super user, and may do everything.";
  return acls.length === 0 ? "No ACL names you. Ask an administrator for the rights that you need." : undefined;
}
