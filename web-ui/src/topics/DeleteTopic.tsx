// The section that deletes a topic. Its dialog first shows who uses the topic.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { responseBody, api } from "../api/client";
import { Section } from "../parts/Head";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { forgetTopic, topicQuery } from "./queries";
import { useFreshUsage, UsersNote } from "./UsersNote";

export function DeleteTopic({ topic }: { topic: string }) {
  const [isOpen, setOpen] = useState(false);
  if (useQuery(topicQuery(topic)).data?.internal !== false) return null;
  const action = (
    <Needs right="Delete" on={ofTopic(topic)}>
      <button type="button" className="button" onClick={() => setOpen(true)}>
        Delete topic
      </button>
    </Needs>
  );
  return (
    <Section title="Deletion" summary="Deletes the topic and all its messages." actions={action}>
      {isOpen && <DeleteDialog topic={topic} onClose={() => setOpen(false)} />}
    </Section>
  );
}

function DeleteDialog({ topic, onClose }: { topic: string; onClose: () => void }) {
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
      This deletes <b>{topic}</b> and all its messages. Only a backup can bring them back.
    </TypedConfirmation>
  );
}
