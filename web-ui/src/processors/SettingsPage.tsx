// The Settings tab of a processor: its deployment, and the button that deletes it.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { api, responseBody } from "../api/client";
import { formatBytes, formatDuration } from "../format";
import { Check } from "../parts/Controls";
import { Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { useProcessor } from "./current";
import { emitText, windowText } from "./describe";
import { ConfigFacts, ModuleLink } from "./Parameters";

export function SettingsPage() {
  const processor = useProcessor();
  const [isDeleting, setDeleting] = useState(false);
  const action = (
    <button type="button" className="button" onClick={() => setDeleting(true)}>
      Delete processor
    </button>
  );
  return (
    <Section title="Deployment" actions={action}>
      <dl className="facts settings">
        <dt>Input</dt>
        <dd>
          <TopicLink topic={processor.input} /> from {processor.from}
        </dd>
        <dt>Output</dt>
        <dd>
          <TopicLink topic={processor.output} />
        </dd>
        <dt>Dead letters</dt>
        <dd>
          <TopicLink topic={processor.dead_letter_topic} />
        </dd>
        <dt>Changelog</dt>
        <dd>
          <TopicLink topic={processor.changelog_topic} />
        </dd>
        <dt>Window</dt>
        <dd>{windowText(processor.window)}</dd>
        <dt>Emits</dt>
        <dd>{emitText(processor)}</dd>
        <dt>Commits</dt>
        <dd>
          within {formatDuration(processor.commit_interval_ms)}, or after {formatBytes(processor.commit_bytes)} of changes
        </dd>
        <dt>Memory for windows</dt>
        <dd>{formatBytes(processor.cache_bytes)} per task</dd>
        <dt>Future event time limit</dt>
        <dd>{processor.max_future_ms === null ? "none" : formatDuration(processor.max_future_ms)}</dd>
        <dt>Module</dt>
        <dd>
          <ModuleLink digest={processor.module} />
        </dd>
        <ConfigFacts config={processor.config} />
      </dl>
      {isDeleting && <DeleteProcessor name={processor.name} onClose={() => setDeleting(false)} />}
    </Section>
  );
}

function DeleteProcessor({ name, onClose }: { name: string; onClose: () => void }) {
  const [keepsState, setKeepsState] = useState(false);
  const queries = useQueryClient();
  const navigate = useNavigate();
  const deleting = useMutation({
    mutationFn: () =>
      responseBody(api.DELETE("/api/v1/processors/{name}", { params: { path: { name }, query: { keep_state: keepsState } } })),
    onSuccess: async () => {
      await navigate({ to: "/processors" });
      queries.removeQueries({ queryKey: ["processor", name] });
      await queries.invalidateQueries();
    },
  });
  return (
    <TypedConfirmation
      title="Delete processor"
      name={name}
      action="Delete processor"
      failure="Could not delete the processor"
      error={deleting.error}
      isPending={deleting.isPending}
      details={<Check label="Keep the state" checked={keepsState} onChange={setKeepsState} />}
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
    >
      This stops the processor{!keepsState && " and deletes its state"}. Results and dead letters are kept.
    </TypedConfirmation>
  );
}
