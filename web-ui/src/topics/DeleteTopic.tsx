// The dialog that deletes a topic, after it has shown who uses it.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { responseBody, api } from "../api/client";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { forgetTopic } from "./queries";
import { useFreshUsage, UsersNote } from "./UsersNote";

export function DeleteTopic({ topic, onClose }: { topic: string; onClose: () => void }) {
  const queries = useQueryClient();
  const navigate = useNavigate();
  const usage = useFreshUsage(topic);
  const deleting = useMutation({
    mutationFn: () => responseBody(api.DELETE("/api/v1/topics/{topic}", { params: { path: { topic } } })),
    onSuccess: async () => {
      await navigate({ to: "/topics" });
      forgetTopic(queries, topic);
    },
  });
  return (
    <TypedConfirmation
      title="Delete topic"
      name={topic}
      action="Delete topic"
      failure="Could not delete the topic"
      error={deleting.error}
      isPending={deleting.isPending}
      isReady={usage.isFetchedAfterMount}
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
      details={<UsersNote usage={usage} />}
    >
      This deletes <b>{topic}</b> and all its messages. It cannot be undone.
    </TypedConfirmation>
  );
}
