// Uploads modules and lists them.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { MODULES } from "../access/identity";
import { Needs } from "../access/Needs";
import { formatBytes } from "../format";
import { useDroppedFile } from "../parts/dropping";
import { Section } from "../parts/Head";
import { Empty, Note, ProblemNotice, QueryState } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { isDeployable } from "./kinds";
import { ModuleUsers } from "./ModuleUsers";
import { canBeStep, pipelineText } from "./pipelineText";
import { type Module, modulesQuery, uploadModule } from "./queries";

const COLUMNS: Column<Module>[] = [
  { header: "Name", className: "w20", cell: nameCell },
  { header: "Kind", className: "wide nowrap", cell: ({ world }) => world },
  { header: "Description", className: "full wrap", cell: ({ doc }) => doc },
  { header: "Used by", className: "w20 under", before: "Used by", cell: (module) => <ModuleUsers module={module} /> },
  { header: "Size", className: "num wide nowrap", cell: ({ size }) => formatBytes(size) },
  { header: "Use", headerContent: null, className: "num fit", cell: actionsCell },
];

export function Modules() {
  const query = useQuery(modulesQuery);
  const queries = useQueryClient();
  const uploading = useMutation({
    mutationFn: uploadModule,
    onSuccess: () => queries.invalidateQueries({ queryKey: modulesQuery.queryKey }),
  });
  const isOver = useDroppedFile(uploading.mutate);
  const modules = query.data?.modules;
  const picker = (
    <Needs right="Write" on={MODULES} label="Upload a module">
      <label className="button file-picker">
        Upload a module
        <input
          type="file"
          accept=".wasm,.js,.mjs,application/wasm"
          onChange={({ target }) => {
            if (target.files?.[0] !== undefined) uploading.mutate(target.files[0]);
            target.value = "";
          }}
        />
      </label>
    </Needs>
  );
  return (
    <div className="modules" data-drop="module" data-over={isOver}>
      <Section
        title="Modules"
        summary="A module is a step of a pipeline, or a topic's plugin. Drop a .js or .wasm file on this page to upload it."
        actions={picker}
      >
        {uploading.isPending && <Note>Uploading and compiling…</Note>}
        {uploading.isSuccess && (
          <Note>
            Uploaded {uploading.data.name} {uploading.data.version}.
          </Note>
        )}
        {uploading.isError && <ProblemNotice error={uploading.error} title="Could not upload the module" />}
        <QueryState query={query} what="modules" />
        {modules?.length === 0 && (
          <Empty>
            No modules yet. JavaScript needs no upload: write it in a pipeline, or on a topic's Plugins tab. For other languages,
            run <code>millstream wasm init</code>. For a built-in example, run <code>millstream wasm upload window-aggregates</code>.
          </Empty>
        )}
        {modules !== undefined && modules.length > 0 && (
          <Rows
            label="Uploaded modules"
            columns={COLUMNS}
            rows={modules}
            rowKey={({ sha256 }) => sha256}
            marks={({ sha256 }) => ({ "data-module": sha256 })}
          />
        )}
      </Section>
    </div>
  );
}

function nameCell({ name, version, sha256 }: Module) {
  return (
    <>
      <Link className="name" from="/processors" search={(before) => ({ ...before, module: sha256 })} resetScroll={false}>
        {name}
      </Link>{" "}
      <span className="quiet wrap">{version}</span>
    </>
  );
}

function actionsCell(module: Module) {
  if (!isDeployable(module)) return null;

  return (
    <span className="module-actions">
      {canBeStep(module) && (
        <Link to="/pipelines/-/new" search={{ text: pipelineText(module) }}>
          Use in a pipeline
        </Link>
      )}
      <Link from="/processors" search={(before) => ({ ...before, deploy: module.sha256 })} resetScroll={false}>
        Deploy
      </Link>
    </span>
  );
}
