// The users that log in with a password.
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { api, responseBody, type Schemas } from "../api/client";
import { ActionDialog } from "../parts/ActionDialog";
import type { Column } from "../parts/Rows";
import { Grant } from "./AclsPage";
import { SecretDialog, TextField } from "./Fields";
import { CLUSTER, whoamiQuery } from "./identity";
import { actionsColumn, List } from "./List";
import { Needs } from "./Needs";
import { usersQuery } from "./requests";

type User = Schemas["User"];
type Action = "create" | "grant" | "password" | "delete";

const COLUMNS: Column<User>[] = [
  { header: "User", cell: ({ name }) => <Link to="/access/acls" search={{ filter: `User:${name} ` }} className="name">{name}</Link> },
  { header: "Mechanisms", className: "wide", cell: ({ mechanisms }) => mechanisms.join(", ") },
];

export function UsersPage() {
  const query = useQuery(usersQuery);
  const hasAuthorizer = useQuery(whoamiQuery).data?.has_authorizer === true;
  const [open, setOpen] = useState<{ action: Action; user: string }>();
  const [made, setMade] = useState<Schemas["UserPassword"]>();
  const close = () => setOpen(undefined);
  const button = (action: Action, label: string, user = "") => (
    <Needs right="Alter" on={CLUSTER}>
      <button type="button" className={user === "" ? "button primary" : "button bare"} aria-label={user === "" ? undefined : `${label}: ${user}`} onClick={() => setOpen({ action, user })}>
        {label}
      </button>
    </Needs>
  );
  const actions = actionsColumn(({ name }: User) => (
    <>
      {hasAuthorizer && button("grant", "Grant", name)} {button("password", "New password", name)} {button("delete", "Delete", name)}
    </>
  ));
  const setPassword = async (user: string) => {
    // The same request would replace the password of an existing user.
    if (open?.action === "create" && query.data?.users.some(({ name }) => name === user) !== false) throw new Error(`user ${user} exists already`);
    setMade(await responseBody(api.PUT("/api/v1/users/{user}", { params: { path: { user } }, body: {} })));
    close();
  };
  return (
    <>
      <List what="users" query={query} rows={query.data?.users} columns={[...COLUMNS, actions]} textOf={({ name }) => name} action={button("create", "Create user")}>
        No user has a password yet. Users of certificates and of an identity provider are not listed here.
      </List>
      {open?.action === "create" && (
        <ActionDialog title="Create user" failure="Could not create the user" request={() => setPassword(open.user.trim())} onClose={close}>
          <TextField label="Name" hint="The user gets a random password, and no rights." value={open.user} onChange={(user) => setOpen({ ...open, user })} />
        </ActionDialog>
      )}
      {open?.action === "password" && (
        <ActionDialog title="Replace password" failure="Could not replace the password" isDangerous request={() => setPassword(open.user)} onClose={close}>
          <p>The password of {open.user} stops working, and the API tokens and sessions of that user end.</p>
        </ActionDialog>
      )}
      {open?.action === "delete" && (
        <ActionDialog
          title="Delete user"
          failure="Could not delete the user"
          isDangerous
          request={() => responseBody(api.DELETE("/api/v1/users/{user}", { params: { path: { user: open.user } } }))}
          onClose={close}
        >
          <p>{open.user} can no longer log in. Its open Kafka connections and its processors keep their access until you remove its ACLs.</p>
        </ActionDialog>
      )}
      {open?.action === "grant" && <Grant user={open.user} onClose={close} />}
      {typeof made?.password === "string" && (
        <SecretDialog title={`Password of ${made.name}`} secret={made.password} onClose={() => setMade(undefined)}>
          It works with Kafka clients, the HTTP API and this UI.
        </SecretDialog>
      )}
    </>
  );
}
