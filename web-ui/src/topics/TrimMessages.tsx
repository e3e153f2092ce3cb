// The dialog that deletes the oldest messages of a topic.
import { useState } from "react";
import { api, responseBody } from "../api/client";
import { formatQuantity } from "../format";
import { Field } from "../parts/Field";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { type TopicDetail, useTopicChange } from "./queries";
import { planTrim } from "./trim";
import { useFreshUsage, UsersNote } from "./UsersNote";

export function TrimMessages({ detail, onClose }: { detail: TopicDetail; onClose: () => void }) {
  // The offsets are those from when the dialog opened, so the count does not grow while the user confirms it.
  const [{ name: topic, partitions }] = useState(detail);
  const [chosen, setChosen] = useState("all");
  const [offset, setOffset] = useState("");
  const usage = useFreshUsage(topic);
  const plan = planTrim(partitions.filter(({ partition }) => chosen === "all" || String(partition) === chosen), offset);
  const trimming = useTopicChange(topic, () =>
    responseBody(api.DELETE("/api/v1/topics/{topic}/records", { params: { path: { topic } }, body: { partitions: plan.partitions } })),
  );
  const details = (
    <>
      <div className="form">
        <Field label="Partition">
          {(control) => (
            <select {...control} value={chosen} onChange={(event) => setChosen(event.target.value)}>
              <option value="all">All</option>
              {partitions.map(({ partition }) => (
                <option key={partition}>{partition}</option>
              ))}
            </select>
          )}
        </Field>
        <Field label="Before offset" hint="Leave empty to delete all messages" error={plan.error}>
          {(control) => <input {...control} inputMode="numeric" value={offset} onChange={(event) => setOffset(event.target.value)} />}
        </Field>
      </div>
      <UsersNote usage={usage} />
    </>
  );
  return (
    <TypedConfirmation
      title="Trim messages"
      name={topic}
      action={`Delete ${plan.messages > 0 ? "up to " : ""}${formatQuantity(plan.messages, "message")}`}
      failure="Could not delete the messages"
      error={trimming.error}
      isPending={trimming.isPending}
      isReady={plan.messages > 0 && usage.isFetchedAfterMount}
      onConfirm={() => trimming.mutate(undefined, { onSuccess: onClose })}
      onClose={onClose}
      details={details}
    >
      This deletes the oldest messages, read or not. It cannot be undone. Messages written from now on are kept, and so are
      those from the start of an open transaction on.
    </TypedConfirmation>
  );
}
