// The dialog that deletes a group.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { formatQuantity } from "../format";
import { Dialog } from "../parts/Dialog";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { deleteGroup, type GroupStats } from "./queries";

/** A text input cannot hold a line break, and a label does not show repeated spaces. */
export function typableName(group: string): string {
  return group.replaceAll(/[\s\p{C}]+/gu, " ").trim() || "delete";
}

export function DeleteGroup({
  group: { group, members, topic_count: topics },
  onClose,
}: {
  group: GroupStats;
  onClose: () => void;
}) {
  const queries = useQueryClient();
  const navigate = useNavigate();
  const deleting = useMutation({
    mutationFn: () => deleteGroup(group),
    onSuccess: async () => {
      queries.removeQueries({ queryKey: ["groups"] });
      await navigate({ to: "/groups" });
      queries.removeQueries({ queryKey: ["group", group] });
    },
  });
  if (members > 0) {
    return (
      <Dialog title="Delete group" onClose={onClose}>
        <p>Stop the group's {formatQuantity(members, "member")} first. This dialog continues when the group is empty.</p>
      </Dialog>
    );
  }
  return (
    <TypedConfirmation
      title="Delete group"
      name={typableName(group)}
      action="Delete group"
      failure="Could not delete the group"
      error={deleting.error}
      isPending={deleting.isPending}
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
    >
      This deletes the group's committed offsets for {formatQuantity(topics, "topic")}. The messages are kept. A consumer that
      joins later starts from its <code>auto.offset.reset</code> position.
    </TypedConfirmation>
  );
}
