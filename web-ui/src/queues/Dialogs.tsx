// The dialogs that change and delete a queue.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import type { Schemas } from "../api/client";
import { typableName } from "../groups/DeleteGroup";
import { deleteGroup } from "../groups/queries";
import { ActionDialog } from "../parts/ActionDialog";
import { Field } from "../parts/Field";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { changeSettings } from "./requests";

interface DialogProps {
  group: string;
  onClose: () => void;
}

/** It sends only what was edited, so the other settings keep following the broker's defaults. */
export function EditSettings({ group, settings, onClose }: DialogProps & { settings: Schemas["QueueSettings"] }) {
  const [changes, setChanges] = useState<Schemas["QueueChanges"]>({});
  const numberField = (label: string, name: "lock_ms" | "delivery_limit") => (
    <Field label={label}>
      {(control) => (
        <input
          {...control}
          type="number"
          required
          defaultValue={settings[name] ?? ""}
          onChange={(event) => setChanges({ ...changes, [name]: event.target.valueAsNumber })}
        />
      )}
    </Field>
  );
  return (
    <ActionDialog title="Change settings" failure="Could not change the settings" request={() => changeSettings(group, changes)} onClose={onClose}>
      <Field label="Dead-letter topic" hint="A name such as dlq.jobs. The topic is created if it is missing. Without one, failed messages are skipped.">
        {(control) => (
          <input
            {...control}
            defaultValue={settings.dead_letter_topic ?? ""}
            onChange={(event) => setChanges({ ...changes, dead_letter_topic: event.target.value.trim() })}
          />
        )}
      </Field>
      {numberField("Lock duration in milliseconds", "lock_ms")}
      {numberField("Delivery limit", "delivery_limit")}
    </ActionDialog>
  );
}

export function DeleteQueue({ group, onClose }: DialogProps) {
  const queries = useQueryClient();
  const navigate = useNavigate();
  const deleting = useMutation({
    mutationFn: () => deleteGroup(group),
    onSuccess: async () => {
      queries.removeQueries({ queryKey: ["queues"] });
      await navigate({ to: "/queues" });
      queries.removeQueries({ queryKey: ["queue", group] });
    },
  });
  return (
    <TypedConfirmation
      title="Delete queue"
      name={typableName(group)}
      action="Delete queue"
      failure="Could not delete the queue"
      error={deleting.error}
      isPending={deleting.isPending}
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
    >
      This deletes the queue's progress. The messages and the settings are kept. Stop the workers first: the next receive creates the
      queue again, and by default it delivers all messages once more.
    </TypedConfirmation>
  );
}
