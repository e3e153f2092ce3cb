// The API tokens of the user, or of all users.
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, responseBody, type Schemas } from "../api/client";
import { ActionDialog } from "../parts/ActionDialog";
import { Check } from "../parts/Controls";
import { Marked } from "../parts/Mark";
import type { Column } from "../parts/Rows";
import { Time } from "../parts/Time";
import { RightsFields, SecretDialog, SelectField, TextField } from "./Fields";
import { CLUSTER, userName, whoamiQuery } from "./identity";
import { actionsColumn, List } from "./List";
import { Needs } from "./Needs";
import { tokensQuery } from "./requests";
import { NO_RIGHTS, rightsOf, targetText } from "./rights";

type Token = Schemas["Token"];

const DAY_MS = 86_400_000;
const LIFETIMES = ["7 days", "30 days", "90 days", "365 days"];

const COLUMNS: Column<Token>[] = [
  { header: "Name", cell: ({ name }) => <span className="name">{name}</span> },
  { header: "Id", className: "wide", cell: ({ id }) => <code>{id}</code> },
  { header: "Owner", className: "under wrap", cell: ({ owner }) => userName(owner) },
  { header: "Rights", className: "under wrap", cell: ({ rights }) => rights?.map((it) => `${it.operation} on ${targetText(it)}`).join(", ") ?? "All of the owner's rights" },
  { header: "Expires", className: "under", cell: expiry },
];

function expiry({ state, expires_at_ms: millis }: Token) {
  if (state === "valid") return <Time millis={millis} />;
  return <Marked tone="warn">{state === "expired" ? "Expired" : "Ended with its owner's password"}</Marked>;
}

export function TokensPage() {
  const query = useQuery(tokensQuery);
  const { data: user } = useQuery(whoamiQuery);
  const [isCreating, setCreating] = useState(false);
  const [secret, setSecret] = useState<string>();
  const [revoked, setRevoked] = useState<Token>();
  const revoke = actionsColumn((token: Token) => {
    const button = (
      <button type="button" className="button bare" aria-label={`Revoke ${token.name}`} onClick={() => setRevoked(token)}>
        Revoke
      </button>
    );
    return token.owner === user?.principal ? button : <Needs right="Alter" on={CLUSTER}>{button}</Needs>;
  });
  const create = (
    <button type="button" className="button primary" onClick={() => setCreating(true)}>
      Create token
    </button>
  );
  const created = (token: Token) => {
    setCreating(false);
    setSecret(token.token ?? undefined);
  };
  return (
    <>
      <List what="tokens" query={query} rows={query.data?.tokens} columns={[...COLUMNS, revoke]} textOf={({ id, name, owner }) => `${id} ${name} ${owner}`} action={create}>
        There are no tokens yet. A token lets a program use the HTTP API without your password.
      </List>
      {isCreating && <CreateToken canLimit={user?.has_authorizer === true} onCreated={created} onClose={() => setCreating(false)} />}
      {secret !== undefined && (
        <SecretDialog title="Your new token" secret={secret} onClose={() => setSecret(undefined)}>
          Send it as <code>Authorization: Bearer TOKEN</code>.
        </SecretDialog>
      )}
      {revoked !== undefined && (
        <ActionDialog
          title="Revoke token"
          failure="Could not revoke the token"
          isDangerous
          request={() => responseBody(api.DELETE("/api/v1/tokens/{token_id}", { params: { path: { token_id: revoked.id } } }))}
          onClose={() => setRevoked(undefined)}
        >
          <p>Programs that use the token {revoked.name} lose their access at once.</p>
        </ActionDialog>
      )}
    </>
  );
}

function CreateToken({ canLimit, onCreated, onClose }: { canLimit: boolean; onCreated: (token: Token) => void; onClose: () => void }) {
  const [name, setName] = useState("");
  const [lifetime, setLifetime] = useState("90 days");
  const [isLimited, setLimited] = useState(false);
  const [draft, setDraft] = useState(NO_RIGHTS);
  const body = { name, expires_in_ms: Number.parseInt(lifetime, 10) * DAY_MS, rights: isLimited ? rightsOf(draft) : undefined };
  return (
    <ActionDialog title="Create token" failure="Could not create the token" request={() => responseBody(api.POST("/api/v1/tokens", { body })).then(onCreated)} onClose={onClose}>
      <p>The token has your current rights. It ends when your password changes.</p>
      <div className="form">
        <TextField label="Name" value={name} onChange={setName} />
        <SelectField label="Valid for" options={LIFETIMES} value={lifetime} onChange={setLifetime} />
        {canLimit && (
          <div className="whole">
            <Check label="Only some of my rights" checked={isLimited} onChange={setLimited} />
          </div>
        )}
        {isLimited && <RightsFields draft={draft} onChange={setDraft} />}
      </div>
    </ActionDialog>
  );
}
