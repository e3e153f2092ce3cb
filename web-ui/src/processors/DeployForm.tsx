// The form that deploys a processor, or edits a deployed one.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { type FormEvent, useEffect, useRef, useState } from "react";
import { api, responseBody } from "../api/client";
import { ProblemError } from "../api/problem";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { ProblemNotice } from "../parts/Notice";
import { EditableFields, ModuleParameters, MoreSettings, NewProcessorFields } from "./DeployFields";
import { changed, type Draft, draftOf, newDraft } from "./draft";
import { type Module, modulesQuery, type Processor, processorStatsQuery, type Spec } from "./queries";
import { type Errors, specOf } from "./spec";
import { TestBench } from "./TestBench";

interface DeployFormProps {
  module: Module | undefined;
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
  const modules = useQuery(modulesQuery).data?.modules ?? [];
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
    onError: (error) => setErrors(errorsOf(error, element.current)),
  });
  // The invalid field can be folded away or, on a phone, far above the button.
  useEffect(() => {
    if (errors.size === 0) return;

    element.current?.querySelector("details:has([aria-invalid])")?.setAttribute("open", "");
    element.current?.querySelector<HTMLElement>("[aria-invalid]")?.focus();
  }, [errors]);
  const submit = (event: FormEvent) => {
    event.preventDefault();
    const { spec, errors: found } = specOf(draft);
    // The API would replace that processor.
    if (isNew && existing.data?.processors.some(({ processor }) => processor.name === draft.name)) {
      found.set("name", "A processor with this name exists");
    }
    setErrors(found);
    if (found.size === 0) deploying.mutate(spec);
  };
  const showTestErrors = (found: Errors) => {
    deploying.reset();
    setErrors(found);
  };
  const form = { draft, errors, set: (part: Partial<Draft>) => setDraft((before) => changed(before, part, modules)) };
  return (
    <Dialog title={isNew ? "Deploy a processor" : `Edit ${current.name}`} isLarge onClose={onClose}>
      <form ref={element} className="deploy" onSubmit={submit} noValidate>
        {isNew ? <NewProcessorFields form={form} /> : <EditableFields form={form} />}
        <ModuleParameters form={form} />
        <MoreSettings form={form} isNew={isNew} />
        <TestBench draft={draft} onErrors={showTestErrors} errorsOf={(error) => errorsOf(error, element.current)} />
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

/** Places the server's error at its field. Empty if the form does not show that field. */
function errorsOf(error: Error, form: HTMLFormElement | null): Errors {
  const field = error instanceof ProblemError ? error.problem.field : undefined;
  return new Map(field && form?.elements.namedItem(field) ? [[field, error.message]] : []);
}
