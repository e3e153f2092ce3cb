// The Settings tab of a pipeline: its text, and the actions that replay or delete it.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { getRouteApi, useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { ofPipeline } from "../access/identity";
import { Needs } from "../access/Needs";
import { CodeEditor } from "../editor/CodeEditor";
import { useAction } from "../parts/ActionDialog";
import { CopyButton } from "../parts/Copy";
import { Section } from "../parts/Head";
import { QueryState } from "../parts/Notice";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { control, deletePipeline, textQuery } from "./requests";

const route = getRouteApi("/pipelines/$pipeline/settings");

interface DialogProps {
  name: string;
  onClose: () => void;
}

export function PipelineSettingsPage() {
  const { pipeline: name } = route.useParams();
  const query = useQuery(textQuery(name));
  const { data: text } = query;
  const [open, setOpen] = useState<"replay" | "delete" | null>(null);
  const opener = (dialog: "replay" | "delete", label: string) => (
    <Needs right="Alter" on={ofPipeline(name)}>
      <button type="button" className="button" onClick={() => setOpen(dialog)}>
        {label}
      </button>
    </Needs>
  );
  return (
    <>
      <Section title="Text" actions={text !== undefined && <CopyButton text={text} label="Copy the text" />}>
        <QueryState query={query} what="the text" />
        {text !== undefined && <CodeEditor language="pipeline" label="Text" value={text.trimEnd()} errors={[]} readOnly />}
      </Section>
      <Section title="Replay" summary="Discard the state and process the input again." actions={opener("replay", "Replay")}>
        {open === "replay" && <ReplayDialog name={name} onClose={() => setOpen(null)} />}
      </Section>
      <Section title="Deletion" summary="Deletes the pipeline and keeps its output." actions={opener("delete", "Delete pipeline")}>
        {open === "delete" && <DeleteDialog name={name} onClose={() => setOpen(null)} />}
      </Section>
    </>
  );
}

function ReplayDialog({ name, onClose }: DialogProps) {
  const sending = useAction(() => control(name, "replay"), onClose);
  return (
    <TypedConfirmation
      title="Replay pipeline"
      name={name}
      action="Replay pipeline"
      failure="Could not start the replay"
      error={sending.error}
      isPending={sending.isPending}
      onConfirm={() => sending.mutate()}
      onClose={onClose}
    >
      This discards the state of every step and begins again at the pipeline's <code>start</code>, even if it is paused. Earlier
      results are kept, and the new ones follow them.
    </TypedConfirmation>
  );
}

function DeleteDialog({ name, onClose }: DialogProps) {
  const queries = useQueryClient();
  const navigate = useNavigate();
  const deleting = useMutation({
    mutationFn: () => deletePipeline(name),
    onSuccess: async () => {
      await navigate({ to: "/pipelines" });
      queries.removeQueries({ queryKey: ["pipeline", name] });
      await queries.invalidateQueries();
    },
  });
  return (
    <TypedConfirmation
      title="Delete pipeline"
      name={name}
      action="Delete pipeline"
      failure="Could not delete the pipeline"
      error={deleting.error}
      isPending={deleting.isPending}
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
    >
      This deletes the pipeline's text, its processors, their state and their dead letters. The input and the results are kept.
    </TypedConfirmation>
  );
}
