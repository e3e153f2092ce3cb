// The dialog that increases the partition count of a topic.
import { type FormEvent, useState } from "react";
import { api, responseBody } from "../api/client";
import { formatQuantity } from "../format";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { Field } from "../parts/Field";
import { ProblemNotice } from "../parts/Notice";
import { type TopicDetail, useTopicChange } from "./queries";
import { useFreshUsage, UsersNote } from "./UsersNote";

export function AddPartitions({ detail: { name: topic, partitions }, onClose }: { detail: TopicDetail; onClose: () => void }) {
  const least = partitions.length + 1;
  const [count, setCount] = useState(String(least));
  const usage = useFreshUsage(topic);
  const adding = useTopicChange(topic, () =>
    responseBody(api.POST("/api/v1/topics/{topic}/partitions", { params: { path: { topic } }, body: { count: Number(count) } })),
  );
  const submit = (event: FormEvent) => {
    event.preventDefault();
    adding.mutate(undefined, { onSuccess: onClose });
  };
  return (
    <Dialog title="Add partitions" onClose={onClose}>
      <form onSubmit={submit}>
        <p>
          Partitions cannot be removed later. New messages of a key may go to another partition than its old ones, so consumers can read
          them out of order.
        </p>
        <UsersNote usage={usage} />
        <Field label="New total" hint={`The topic has ${formatQuantity(partitions.length, "partition")}.`}>
          {(control) => <input {...control} type="number" required min={least} value={count} onChange={(event) => setCount(event.target.value)} />}
        </Field>
        {adding.isError && <ProblemNotice error={adding.error} title="Could not add partitions" />}
        <DialogButtons>
          <button type="submit" className="button primary" disabled={adding.isPending}>
            Add partitions
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}
