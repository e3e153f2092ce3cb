// The button and dialog that delete a source.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { Section } from "../parts/Head";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { deleteSource, statusQuery } from "./requests";

export function Deletion({ name }: { name: string }) {
  const [isOpen, setOpen] = useState(false);

  const opener = (
    <Needs right="Alter" on={ofProcessor(name)}>
      <button type="button" className="button" onClick={() => setOpen(true)}>
        Delete source
      </button>
    </Needs>
  );

  return (
    <Section title="Deletion" summary="Deletes the source and keeps its topics." actions={opener}>
      {isOpen && <DeleteDialog name={name} onClose={() => setOpen(false)} />}
    </Section>
  );
}

function DeleteDialog({ name, onClose }: { name: string; onClose: () => void }) {
  const queries = useQueryClient();
  const navigate = useNavigate();
  const deleting = useMutation({
    mutationFn: () => deleteSource(name),
    onSuccess: async () => {
      await navigate({ to: "/pipelines" });
      queries.removeQueries({ queryKey: statusQuery(name).queryKey });
      await queries.invalidateQueries();
    },
  });

  return (
    <TypedConfirmation
      title="Delete source"
      name={name}
      action="Delete source"
      failure="Could not delete the source"
      error={deleting.error}
      isPending={deleting.isPending}
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
    >
      This deletes the source, so further webhooks are refused. Its topic and dead letters are kept.
    </TypedConfirmation>
  );
}
