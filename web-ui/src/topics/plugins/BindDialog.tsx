// Confirms a new binding, after testing it on the topic's latest records.
import { useQuery } from "@tanstack/react-query";
import { errorMessage } from "../../api/problem";
import { formatCount, formatQuantity } from "../../format";
import { useAction } from "../../parts/ActionDialog";
import { Dialog, DialogButtons } from "../../parts/Dialog";
import { Note, ProblemNotice } from "../../parts/Notice";
import type { Module } from "../../processors/queries";
import { Reason } from "../../processors/Reason";
import { recordCount, topicQuery } from "../queries";
import { Differences, differencesOf } from "./Differences";
import { changesRole, type Draft, emptySecrets, hasScript, isEmpty, requestOf } from "./draft";
import { bind, type Outcome, type TestedRecord, trialQuery } from "./requests";
import { ROLES } from "./roles";

interface Change {
  topic: string;
  draft: Draft;
  bound: Draft;
  modules: Module[];
}

interface BindDialogProps extends Change {
  onBound: () => void;
  onClose: () => void;
}

export function BindDialog({ onBound, onClose, ...change }: BindDialogProps) {
  const { topic, draft, bound } = change;
  const isUnbinding = isEmpty(draft);
  const verb = isUnbinding ? "Unbind" : "Bind";

  const binding = useAction(
    () => bind(topic, draft),
    () => {
      onBound();
      onClose();
    },
  );

  const trial = useQuery({ ...trialQuery(topic, requestOf(draft), "confirming"), enabled: !isUnbinding && binding.isIdle });
  const isTesting = trial.isFetching && binding.isIdle;
  const cannotStart = trial.isSuccess && trial.data.errors.length > 0;

  return (
    <Dialog title={`${verb} plugins`} onClose={onClose}>
      <p>
        {isUnbinding
          ? "New records are written without plugins. The modules stay uploaded."
          : "Serdes and partitioners apply to pipelines, the HTTP API and this UI, not to Kafka clients. Stored records are not converted."}
        {hasScript(draft) && " Each script is uploaded as a module."}
      </p>
      <Consequences {...change} />
      {isTesting && <Note>Testing the latest records…</Note>}
      {trial.isError && <Note tone="warn">The stored records could not be tested: {errorMessage(trial.error)}</Note>}
      {trial.isSuccess && !isTesting && <Findings outcome={trial.data} />}
      {trial.isSuccess && !isTesting && <Differences outcome={trial.data} differences={differencesOf(trial.data, draft, bound)} />}
      {binding.isError && <ProblemNotice error={binding.error} title={`Could not ${verb.toLowerCase()} the plugins`} />}
      <DialogButtons>
        <button type="button" className="button primary" disabled={isTesting || cannotStart || binding.isPending} onClick={() => binding.mutate()}>
          {binding.isPending ? `${verb}ing…` : verb}
        </button>
      </DialogButtons>
    </Dialog>
  );
}

/** What a test of the new plugins cannot show. */
function Consequences({ topic, draft, bound, modules }: Change) {
  const detail = useQuery(topicQuery(topic)).data;
  const hasRecords = detail === undefined || recordCount(detail) > 0;
  const losesSerde = ROLES.some(({ name, world }) => world === "serde" && draft[name].kind === "none" && bound[name].kind !== "none");
  const movesKeys = detail?.partitions.length !== 1 && (changesRole(draft, bound, "partitioner") || changesRole(draft, bound, "key_serde"));

  return (
    <>
      {hasRecords && losesSerde && <Note tone="warn">Records that the serde has encoded will no longer be decoded. Readers get their stored bytes.</Note>}
      {hasRecords && movesKeys && <Note tone="warn">New records of a key may go to another partition than its stored ones, so their order is lost.</Note>}
      {emptySecrets(draft, modules).map((name) => (
        <Note key={name} tone="warn">
          The secret <code>{name}</code> is empty. A stored value is not kept.
        </Note>
      ))}
    </>
  );
}

const FINDINGS: { text: string; reasonOf: (record: TestedRecord) => string | null | undefined }[] = [
  { text: "would not decode", reasonOf: ({ key, value }) => key?.error ?? value?.error },
  { text: "would get no partition if written again", reasonOf: (record) => record.partitioner_error },
  { text: "would be rejected if written again", reasonOf: ({ rejection }) => rejection },
];

function Findings({ outcome: { errors, records } }: { outcome: Outcome }) {
  if (errors.length > 0) {
    return errors.map(({ role, message }) => (
      <Note key={role} tone="bad" role="alert">
        <b>The {role.replace("_", " ")} does not start:</b> <Reason text={message} />
      </Note>
    ));
  }

  return FINDINGS.map(({ text, reasonOf }) => {
    const reasons = records.flatMap((record) => reasonOf(record) ?? []);
    if (reasons.length === 0) return null;

    return (
      <Note key={text} tone="warn" role="alert">
        <b>
          {formatCount(reasons.length)} of the latest {formatQuantity(records.length, "record")} {text}.
        </b>
        <p>
          <Reason text={reasons[0]} />
        </p>
      </Note>
    );
  });
}
