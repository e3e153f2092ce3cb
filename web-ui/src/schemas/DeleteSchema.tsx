// Deletes a subject or one version. The first deletion is soft, and the second is permanent.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { ofSubject } from "../access/identity";
import { Needs } from "../access/Needs";
import { ActionDialog } from "../parts/ActionDialog";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { remove } from "./requests";

interface DeleteSchemaProps {
  subject: string;
  /** The whole subject if absent. */
  version?: number;
  isPermanent: boolean;
  onOpen?: () => void;
  /** Called after a permanent deletion. */
  onGone: () => void;
}

export function DeleteSchema({ subject, version, isPermanent, onOpen, onGone }: DeleteSchemaProps) {
  const queries = useQueryClient();
  // An open dialog keeps its kind, also if the page learns of a deletion meanwhile.
  const [dialog, setDialog] = useState<"soft" | "permanent" | null>(null);
  const close = () => setDialog(null);
  const erasing = useMutation({
    mutationFn: () => remove(subject, version, true),
    onSuccess: async () => {
      queries.removeQueries({ queryKey: ["subjects"] });
      if (version === undefined) queries.removeQueries({ queryKey: ["subject", subject] });
      else await queries.invalidateQueries({ queryKey: ["subject", subject], exact: true });
      close();
      onGone();
    },
  });
  const open = () => {
    erasing.reset();
    onOpen?.();
    setDialog(isPermanent ? "permanent" : "soft");
  };
  const what = version === undefined ? "the subject" : `version ${version}`;
  const failure = `Could not delete ${what}`;
  return (
    <>
      <Needs right="Delete" on={ofSubject(subject)}>
        <button type="button" className="button" onClick={open}>
          Delete {version === undefined ? "subject" : "version"}
          {isPermanent && " permanently"}
        </button>
      </Needs>
      {dialog === "soft" && (
        <ActionDialog title={`Delete ${what}`} failure={failure} isDangerous request={() => remove(subject, version, false)} onClose={close}>
          <p>
            Clients no longer find {what} by name, and new versions are not checked against it. Messages that use it can still be decoded. You
            can delete it permanently afterwards.
          </p>
        </ActionDialog>
      )}
      {dialog === "permanent" && (
        <TypedConfirmation
          title={`Delete ${what} permanently`}
          name={subject}
          action="Delete permanently"
          failure={failure}
          error={erasing.error}
          isPending={erasing.isPending}
          onConfirm={() => erasing.mutate()}
          onClose={close}
        >
          Messages that use {what} can no longer be decoded, unless another subject has the same schema. This cannot be undone.
        </TypedConfirmation>
      )}
    </>
  );
}
