// The button and dialog that delete a sink.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { Section } from "../parts/Head";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { deleteSink, statusQuery } from "./requests";

export function Deletion({ name }: { name: string }) {
  const [isOpen, setOpen] = useState(false);

  const opener = (
    <Needs right="Alter" on={ofProcessor(name)}>
      <button type="button" className="button" onClick={() => setOpen(true)}>
        Delete sink
      </button>
    </Needs>
  );

  return (
    <Section title="Deletion" summary="Deletes the sink and keeps its dead letters." actions={opener}>
      {isOpen && <DeleteDialog name={name} onClose={() => setOpen(false)} />}
    </Section>
  );
}

function DeleteDialog({ name, onClose }: { name: string; onClose: () => void }) {
  const queries = useQueryClient();
  const navigate = useNavigate();
  const deleting = useMutation({
    mutationFn: () => deleteSink(name),
    onSuccess: async () => {
      await navigate({ to: "/pipelines" });
      queries.removeQueries({ queryKey: statusQuery(name).queryKey });
      await queries.invalidateQueries();
    },
  });

  return (
    <TypedConfirmation
      title="Delete sink"
      name={name}
      action="Delete sink"
      failure="Could not delete the sink"
      error={deleting.error}
      isPending={deleting.isPending}
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
    >
      This deletes the sink and its position, so waiting records are not delivered. Its input, dead letters and results are kept.
    </TypedConfirmation>
  );
}
