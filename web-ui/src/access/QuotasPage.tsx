// The quotas of users, client ids and addresses.
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, responseBody, type Schemas } from "../api/client";
import { formatBytes } from "../format";
import { ActionDialog } from "../parts/ActionDialog";
import { Field } from "../parts/Field";
import type { Column } from "../parts/Rows";
import { SelectField, TextField } from "./Fields";
import { CLUSTER } from "./identity";
import { actionsColumn, List } from "./List";
import { Needs } from "./Needs";
import { quotasQuery } from "./requests";

/** One key of one entity. */
type Row = Omit<Schemas["Quota"], "values"> & { key: string; value: number | null };

const IP_KEY = "connection_creation_rate";
const UNITS: Record<string, string> = {
  producer_byte_rate: "bytes per second",
  consumer_byte_rate: "bytes per second",
  request_percentage: "percent of one thread",
  controller_mutation_rate: "partitions per second",
  [IP_KEY]: "connections per second",
};
const NEW_QUOTA: Row = { key: "producer_byte_rate", value: null };

const COLUMNS: Column<Row>[] = [
  { header: "For", cell: (row) => <span className="name">{entityText(row)}</span> },
  { header: "Key", className: "under", cell: ({ key }) => key },
  { header: "Limit for each broker", className: "num under", cell: ({ key, value }) => (key.endsWith("byte_rate") ? `${formatBytes(value)}/s` : `${value} ${UNITS[key] ?? ""}`) },
];

function entityText({ user, client_id: clientId, ip }: Row): string {
  const parts = Object.entries({ user, "client id": clientId, address: ip }).filter(([, name]) => typeof name === "string");
  return parts.map(([kind, name]) => (name === "*" ? `each ${kind}` : `${kind} ${name}`)).join(", ");
}

function alter({ key, value, ...entity }: Row) {
  return responseBody(api.PATCH("/api/v1/quotas", { body: { ...entity, values: { [key]: value } } }));
}

export function QuotasPage() {
  const query = useQuery(quotasQuery);
  const [edited, setEdited] = useState<Row>();
  const [removed, setRemoved] = useState<Row>();
  const button = (label: string, onClick: () => void, row?: Row) => (
    <Needs right="AlterConfigs" on={CLUSTER}>
      <button type="button" className={row ? "button bare" : "button primary"} aria-label={row && `${label} ${row.key} of ${entityText(row)}`} onClick={onClick}>
        {label}
      </button>
    </Needs>
  );
  const actions = actionsColumn((row: Row) => (
    <>
      {button("Edit", () => setEdited(row), row)} {button("Remove", () => setRemoved(row), row)}
    </>
  ));
  const rows = query.data?.quotas.flatMap(({ values, ...entity }) => Object.entries(values).map(([key, value]) => Object.assign({ key, value }, entity)));
  return (
    <>
      <List what="quotas" query={query} rows={rows} columns={[...COLUMNS, actions]} textOf={(row) => `${entityText(row)} ${row.key}`} action={button("Add quota", () => setEdited(NEW_QUOTA))}>
        There are no quotas, so no client is slowed down.
      </List>
      {edited !== undefined && <SetQuota quota={edited} onClose={() => setEdited(undefined)} />}
      {removed !== undefined && (
        <ActionDialog title="Remove quota" failure="Could not remove the quota" isDangerous request={() => alter({ ...removed, value: null })} onClose={() => setRemoved(undefined)}>
          <p>
            This removes {removed.key} for {entityText(removed)}. A less specific quota may then apply.
          </p>
        </ActionDialog>
      )}
    </>
  );
}

function SetQuota({ quota, onClose }: { quota: Row; onClose: () => void }) {
  const [key, setKey] = useState(quota.key);
  const [names, setNames] = useState({ user: "", client_id: "", ip: "" });
  const [value, setValue] = useState(String(quota.value ?? ""));
  const isNew = quota === NEW_QUOTA;
  const bind = (name: keyof typeof names) => ({ value: names[name], onChange: (text: string) => setNames({ ...names, [name]: text }) });
  const given = (name: keyof typeof names) => names[name].trim() || undefined;
  const entity = key === IP_KEY ? { ip: given("ip") } : { user: given("user"), client_id: given("client_id") };
  return (
    <ActionDialog title="Set quota" failure="Could not set the quota" request={() => alter({ ...(isNew ? entity : quota), key, value: Number(value) })} onClose={onClose}>
      <p>{isNew ? "Name a user, a client id or both. * gives each one without an entry a quota of its own." : `${key} for ${entityText(quota)}.`}</p>
      <div className="form">
        {isNew && <SelectField label="Key" options={Object.keys(UNITS)} value={key} onChange={setKey} />}
        <Field label="Limit" hint={`In ${UNITS[key] ?? "its unit"}, for each broker.`}>
          {(control) => <input {...control} type="number" required min={0} step="any" value={value} onChange={(event) => setValue(event.target.value)} />}
        </Field>
        {isNew && key === IP_KEY && <TextField label="IP address" {...bind("ip")} />}
        {isNew && key !== IP_KEY && (
          <>
            <TextField label="User" isOptional={names.client_id !== ""} {...bind("user")} />
            <TextField label="Client id" hint="HTTP requests have http." isOptional {...bind("client_id")} />
          </>
        )}
      </div>
    </ActionDialog>
  );
}
