// The list of ACLs, and the dialog that grants a consumer or a producer its rights in one step.
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, responseBody, type Schemas } from "../api/client";
import { ActionDialog } from "../parts/ActionDialog";
import { Marked } from "../parts/Mark";
import type { Column } from "../parts/Rows";
import { RightsFields, SelectField, TextField } from "./Fields";
import { CLUSTER, userName } from "./identity";
import { actionsColumn, List } from "./List";
import { Needs } from "./Needs";
import { aclsQuery } from "./requests";
import { NO_RIGHTS, rightsOf, targetText } from "./rights";

type Acl = Schemas["Acl"];

export const ACL_COLUMNS: Column<Acl>[] = [
  { header: "User", className: "w20", cell: ({ principal }) => <span className="name">{principal === "User:*" ? "All users" : userName(principal)}</span> },
  { header: "Permission", className: "under", cell: ({ permission }) => (permission === "deny" ? <Marked tone="warn">Deny</Marked> : "Allow") },
  { header: "Operation", className: "under", cell: ({ operation }) => operation },
  { header: "Resource", className: "under wrap w30", before: "on", cell: targetText },
  { header: "From", className: "under", before: "from", cell: ({ host }) => (host === "*" ? "any address" : host) },
];

export function aclText(acl: Acl): string {
  return `${acl.permission} ${acl.principal} ${acl.operation} on ${targetText(acl)} from ${acl.host}`;
}

export function AclsPage() {
  const query = useQuery(aclsQuery);
  const [isGranting, setGranting] = useState(false);
  const [removed, setRemoved] = useState<Acl>();
  const remove = actionsColumn((acl: Acl) => (
    <Needs right="Alter" on={CLUSTER}>
      <button type="button" className="button bare" aria-label={`Remove: ${aclText(acl)}`} onClick={() => setRemoved(acl)}>
        Remove
      </button>
    </Needs>
  ));
  const grant = (
    <Needs right="Alter" on={CLUSTER}>
      <button type="button" className="button primary" onClick={() => setGranting(true)}>
        Grant rights
      </button>
    </Needs>
  );
  const rows = query.data?.acls.toSorted((a, b) => a.principal.localeCompare(b.principal));
  return (
    <>
      <List what="ACLs" query={query} rows={rows} columns={[...ACL_COLUMNS, remove]} textOf={aclText} action={grant}>
        There are no ACLs yet.
      </List>
      {isGranting && <Grant user="" onClose={() => setGranting(false)} />}
      {removed !== undefined && (
        <ActionDialog
          title="Remove ACL"
          failure="Could not remove the ACL"
          isDangerous
          request={() => responseBody(api.POST("/api/v1/acls/remove", { body: { acls: [removed] } }))}
          onClose={() => setRemoved(undefined)}
        >
          <p>
            This ACL {removed.permission === "deny" ? "denies" : "allows"} {removed.principal} {removed.operation} on {targetText(removed)}. Its
            removal affects running clients and processors at once.
          </p>
        </ActionDialog>
      )}
    </>
  );
}

export function Grant({ user: given, onClose }: { user: string; onClose: () => void }) {
  const [user, setUser] = useState(given);
  const [draft, setDraft] = useState(NO_RIGHTS);
  const [permission, setPermission] = useState("allow");
  const [host, setHost] = useState("");
  const isOther = draft.role === "other";
  const common = { principal: user.trim(), host: host.trim(), permission: isOther && permission === "deny" ? "deny" : "allow" } as const;
  const acls = rightsOf(draft).map((right) => Object.assign(right, common));
  return (
    <ActionDialog title="Add ACLs" failure="Could not add the ACLs" request={() => responseBody(api.POST("/api/v1/acls", { body: { acls } }))} onClose={onClose}>
      <div className="form">
        <TextField label="User" hint="* is for all users." value={user} onChange={setUser} />
        <TextField label="Address" hint="An IP address or a CIDR block. Empty for any." isOptional value={host} onChange={setHost} />
        <RightsFields draft={draft} onChange={setDraft} />
        {isOther && <SelectField label="Permission" options={["allow", "deny"]} value={permission} onChange={setPermission} />}
      </div>
    </ActionDialog>
  );
}
