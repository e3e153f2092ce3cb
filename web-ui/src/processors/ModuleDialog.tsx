// The details of a module, and the buttons that use or delete it.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { Fragment } from "react";
import { MODULES } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody } from "../api/client";
import { formatBytes } from "../format";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { Note, ProblemNotice } from "../parts/Notice";
import { isDeployable } from "./kinds";
import { ModuleUsers } from "./ModuleUsers";
import { canBeStep, pipelineText } from "./pipelineText";
import { type Module, modulesQuery } from "./queries";

export function ModuleDialog({ module, onClose }: { module: Module; onClose: () => void }) {
  const { sha256, used_by: users } = module;
  const queries = useQueryClient();
  const deleting = useMutation({
    mutationFn: () => responseBody(api.DELETE("/api/v1/modules/{sha256}", { params: { path: { sha256 } } })),
    onSuccess: onClose,
    onSettled: () => queries.invalidateQueries({ queryKey: modulesQuery.queryKey }),
  });
  const isUsed = users.processors.length + users.topics.length > 0;
  return (
    <Dialog title={`${module.name} ${module.version}`} isLarge onClose={onClose}>
      <p>{module.doc}</p>
      <dl className="facts">
        <dt>Kind</dt>
        <dd>{module.world}</dd>
        <dt>Size</dt>
        <dd>{formatBytes(module.size)}</dd>
        <dt>SHA-256</dt>
        <dd>
          <code>{sha256}</code>
        </dd>
        <dt>Used by</dt>
        <dd>
          <ModuleUsers module={module} />
        </dd>
        {module.parameters.map(({ name, doc, required, secret, default: fallback }) => (
          <Fragment key={name}>
            <dt>
              <code>{name}</code>
            </dt>
            <dd>
              {doc}{" "}
              <span className="quiet">
                {[required && "required", secret && "secret", fallback && `default: ${fallback}`].filter(Boolean).join(", ")}
              </span>
            </dd>
          </Fragment>
        ))}
      </dl>
      {!isDeployable(module) && <Note>To use this module, choose it on a topic's Plugins tab.</Note>}
      {isUsed && <Note>A module cannot be deleted while it is used.</Note>}
      {deleting.isError && <ProblemNotice error={deleting.error} title="Could not delete the module" />}
      <DialogButtons>
        <Needs right="Delete" on={MODULES}>
          <button type="button" className="button danger" disabled={isUsed || deleting.isPending} onClick={() => deleting.mutate()}>
            Delete module
          </button>
        </Needs>
        {canBeStep(module) && (
          <Link to="/pipelines/-/new" search={{ text: pipelineText(module) }} className="button primary">
            Use in a pipeline
          </Link>
        )}
      </DialogButtons>
    </Dialog>
  );
}
