// The dialog that deletes a topic.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { responseBody, api } from "../api/client";
import { TypedConfirmation } from "../parts/TypedConfirmation";

export function DeleteTopic({ topic, onClose }: { topic: string; onClose: () => void }) {
  const queries = useQueryClient();
  const navigate = useNavigate();
  const deleting = useMutation({
    mutationFn: () => responseBody(api.DELETE("/api/v1/topics/{topic}", { params: { path: { topic } } })),
    onSuccess: async () => {
      await queries.invalidateQueries({ queryKey: ["topics"] });
      onClose();
      await navigate({ to: "/topics" });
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
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
    >
      This deletes <strong>{topic}</strong> and all its messages. It cannot be undone.
    </TypedConfirmation>
  );
}
