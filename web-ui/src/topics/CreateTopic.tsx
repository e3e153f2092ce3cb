// The form that creates a topic.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { type ChangeEvent, type FormEvent, useState } from "react";
import { responseBody, api } from "../api/client";
import { clusterQuery } from "../brokers/queries";
import { formatQuantity } from "../format";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { Field } from "../parts/Field";
import { ProblemNotice } from "../parts/Notice";
import { readableValue, readConfigs, storedValue } from "./configs";
import { forgetTopic } from "./queries";

const BLANK = { name: "", partitions: "", replicas: "", retention: "", configs: "" };
type Draft = typeof BLANK;

function requestOf({ name, partitions, replicas, retention, configs }: Draft) {
  return {
    name,
    partitions: partitions === "" ? undefined : Number(partitions),
    replication_factor: replicas === "" ? undefined : Number(replicas),
    configs: readConfigs(retention === "" ? configs : `${configs}\nretention.ms=${retention}`),
  };
}

export function CreateTopic({ onClose }: { onClose: () => void }) {
  const [draft, setDraft] = useState(BLANK);
  const queries = useQueryClient();
  const navigate = useNavigate();
  const creating = useMutation({
    mutationFn: async () => responseBody(api.POST("/api/v1/topics", { body: requestOf(draft) })),
    onSuccess: ({ name }) => {
      forgetTopic(queries, name);
      return navigate({ to: "/topics/$topic/messages", params: { topic: name }, replace: true });
    },
  });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    creating.mutate();
  };
  const bind = (field: keyof Draft) => ({
    value: draft[field],
    onChange: ({ target }: ChangeEvent<HTMLInputElement | HTMLTextAreaElement>) => setDraft({ ...draft, [field]: target.value }),
  });
  const retention = storedValue("retention.ms", draft.retention);
  const retentionHint = retention === null ? "For example 7d, 12h or unlimited" : `= ${readableValue("retention.ms", retention)}`;
  return (
    <Dialog title="Create topic" onClose={onClose}>
      <form onSubmit={submit}>
        <div className="form">
          <Field label="Name" hint="Letters, digits, dot, underscore and hyphen" isWhole>
            {(control) => <input {...control} {...bind("name")} required maxLength={249} pattern="[A-Za-z0-9._\-]+" autoComplete="off" />}
          </Field>
          <Field label="Partitions">
            {(control) => <input {...control} {...bind("partitions")} type="number" min={1} placeholder="Cluster default" />}
          </Field>
          <Field label="Replication factor">
            {(control) => <input {...control} {...bind("replicas")} type="number" min={1} placeholder="Cluster default" />}
          </Field>
          <ReplicationAdvice />
          <Field label="Retention" hint={retentionHint} isWhole>
            {(control) => <input {...control} {...bind("retention")} autoComplete="off" placeholder="Cluster default" />}
          </Field>
          <Field label="Configuration" hint="One per line, for example cleanup.policy=compact" isWhole>
            {(control) => <textarea {...control} {...bind("configs")} rows={3} />}
          </Field>
        </div>
        {creating.isError && <ProblemNotice error={creating.error} title="Could not create the topic" />}
        <DialogButtons>
          <button type="submit" className="button primary" disabled={creating.isPending}>
            Create
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}

/** The count is not a limit, because the controller also places replicas on fenced brokers. */
function ReplicationAdvice() {
  const count = useQuery(clusterQuery).data?.brokers.length ?? 0;
  if (count < 2) return null;
  return (
    <p className="quiet whole">
      {formatQuantity(count, "broker")} are available. With a replication factor of 1, a partition is offline while its broker is down.
    </p>
  );
}
