// The form that deploys a module as a processor, or edits a deployed processor.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { type FormEvent, useEffect, useRef, useState } from "react";
import { api, responseBody } from "../api/client";
import { ProblemError } from "../api/problem";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { ProblemNotice } from "../parts/Notice";
import { EditableFields, ModuleParameters, NewProcessorFields } from "./DeployFields";
import { type Module, type Processor, processorStatsQuery, type Spec } from "./queries";
import { type Draft, draftOf, type Errors, FIELD_NAMES, newDraft, specOf } from "./spec";

interface DeployFormProps {
  module: Module;
  /** The processor to edit. Absent for a new deployment. */
  current?: Processor;
  onClose: () => void;
}

export function DeployForm({ module, current, onClose }: DeployFormProps) {
  const isNew = current === undefined;
  const [draft, setDraft] = useState(() => (isNew ? newDraft(module) : draftOf(module, current)));
  const [errors, setErrors] = useState<Errors>(new Map());
  const element = useRef<HTMLFormElement>(null);
  const existing = useQuery({ ...processorStatsQuery, enabled: isNew });
  const queries = useQueryClient();
  const navigate = useNavigate();
  const deploying = useMutation({
    mutationFn: (body: Spec) =>
      responseBody(api.PUT("/api/v1/processors/{name}", { params: { path: { name: draft.name } }, body })),
    onSuccess: async ({ name }) => {
      await queries.invalidateQueries();
      if (isNew) await navigate({ to: "/processors/$processor", params: { processor: name } });
      else element.current?.closest("dialog")?.close();
    },
    onError: (error) => setErrors(errorsOf(error, draft.module)),
  });
  // On a phone, the invalid field can be far above the button.
  useEffect(() => {
    if (errors.size > 0) element.current?.querySelector<HTMLElement>("[aria-invalid]")?.focus();
  }, [errors]);
  const submit = (event: FormEvent) => {
    event.preventDefault();
    const { spec, errors: found } = specOf(draft);
    // The API would replace that processor.
    if (isNew && existing.data?.processors.some(({ processor }) => processor.name === draft.name)) {
      found.set(FIELD_NAMES.name, "A processor with this name exists");
    }
    setErrors(found);
    if (found.size === 0) deploying.mutate(spec);
  };
  const form = { draft, errors, set: (part: Partial<Draft>) => setDraft((before) => ({ ...before, ...part })) };
  return (
    <Dialog title={isNew ? "Deploy a processor" : `Edit ${current.name}`} isLarge onClose={onClose}>
      <form ref={element} className="deploy" onSubmit={submit} noValidate>
        {isNew ? <NewProcessorFields form={form} /> : <EditableFields form={form} />}
        {draft.module.parameters.length > 0 && <ModuleParameters form={form} />}
        {deploying.isError && errors.size === 0 && (
          <ProblemNotice error={deploying.error} title="Could not deploy the processor" />
        )}
        <DialogButtons>
          <button type="submit" className="button primary" disabled={deploying.isPending || existing.isLoading}>
            {isNew ? "Deploy processor" : "Save changes"}
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}

/** Places the server's error at its field. Empty if the form has no such field. */
function errorsOf(error: Error, { parameters }: Module): Errors {
  const names = [...Object.values(FIELD_NAMES), ...parameters.map(({ name }) => `config.${name}`)];
  const field = names.find((name) => error instanceof ProblemError && error.problem.field === name);
  return new Map(field === undefined ? [] : [[field, error.message]]);
}
