// A dialog that confirms one request, and closes when it succeeds.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import type { FormEvent, ReactNode } from "react";
import { Dialog, DialogButtons } from "./Dialog";
import { ProblemNotice } from "./Notice";

interface ActionDialogProps {
  /** Also the text of the button. */
  title: string;
  failure: string;
  isDangerous?: boolean;
  request: () => Promise<unknown>;
  onClose: () => void;
  children: ReactNode;
}

export function ActionDialog({ title, failure, isDangerous = false, request, onClose, children }: ActionDialogProps) {
  const sending = useAction(request, onClose);
  const submit = (event: FormEvent) => {
    event.preventDefault();
    sending.mutate();
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form onSubmit={submit}>
        {children}
        {sending.isError && <ProblemNotice error={sending.error} title={failure} />}
        <DialogButtons>
          <button type="submit" className={isDangerous ? "button danger" : "button primary"} disabled={sending.isPending}>
            {title}
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}

/** Calls `onDone` once the page shows the request's effect. */
export function useAction(request: () => Promise<unknown>, onDone: () => void) {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: request,
    onSuccess: async () => {
      await queries.invalidateQueries();
      onDone();
    },
  });
}
