// The section and dialog that make a processor read its input again with an empty state.
import { useState } from "react";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody } from "../api/client";
import { useAction } from "../parts/ActionDialog";
import { Section } from "../parts/Head";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { useProcessor } from "./current";
import { TopicField } from "./DeployControls";
import { StartFields } from "./DeployFields";
import { changed, type Draft, draftOf } from "./draft";
import { startOf } from "./spec";

export function Replay() {
  const { name } = useProcessor();
  const [isOpen, setOpen] = useState(false);
  const action = (
    <Needs right="Alter" on={ofProcessor(name)}>
      <button type="button" className="button" onClick={() => setOpen(true)}>
        Replay
      </button>
    </Needs>
  );
  return (
    <Section title="Replay" summary="Discard the state and process the input again." actions={action}>
      {isOpen && <ReplayDialog onClose={() => setOpen(false)} />}
    </Section>
  );
}

function ReplayDialog({ onClose }: { onClose: () => void }) {
  const processor = useProcessor();
  const { name, output } = processor;
  const [draft, setDraft] = useState<Draft>(() => ({ ...draftOf(undefined, processor), from: "earliest", fromValue: "" }));
  const body = { from: startOf(draft), output: draft.output || undefined };
  const sending = useAction(
    () => responseBody(api.POST("/api/v1/processors/{name}/replay", { params: { path: { name } }, body })),
    onClose,
  );
  const form = { draft, errors: new Map(), set: (part: Partial<Draft>) => setDraft((before) => changed(before, part, [])) };
  const hint = (body.output ?? output) === output ? "The new results follow the earlier ones" : "The processor writes here from now on";
  const fields = (
    <div className="form replay">
      <StartFields form={form} />
      <TopicField form={form} field="output" label="Output topic" placeholder={output} hint={hint} />
    </div>
  );
  return (
    <TypedConfirmation
      title="Replay processor"
      name={name}
      action="Replay processor"
      failure="Could not start the replay"
      error={sending.error}
      isPending={sending.isPending}
      details={fields}
      onConfirm={() => sending.mutate()}
      onClose={onClose}
    >
      This discards the state and the counters, and starts the processor again. Earlier results are kept.
    </TypedConfirmation>
  );
}
