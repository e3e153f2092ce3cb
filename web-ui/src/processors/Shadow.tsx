// A processor's shadow: another module or other parameters that run on the same input, with outputs of their own.
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody } from "../api/client";
import { formatCount } from "../format";
import { ActionDialog } from "../parts/ActionDialog";
import { Section } from "../parts/Head";
import { Note } from "../parts/Notice";
import { Comparison } from "./Comparison";
import { useProcessor } from "./current";
import { ModuleParameters, ModuleSelect, StartFields } from "./DeployFields";
import { changed, type Draft, draftOf } from "./draft";
import { ModuleFacts } from "./Parameters";
import { type Module, modulesQuery, type ProcessorStats, processorStatsQuery, useModule } from "./queries";
import { startOf, withoutEmpty } from "./spec";
import { StateBadge } from "./StateBadge";

type Action = "start" | "promote" | "delete";

export function Shadow() {
  const { name, version, module: digest } = useProcessor();
  const module = useModule(digest);
  const { data } = useQuery(processorStatsQuery);
  const shadow = data?.processors.find(({ processor }) => processor.shadow_of === name);
  const [action, setAction] = useState<Action>();
  if (data === undefined || (module === undefined && shadow === undefined)) return null;
  const button = (opens: Action, label: string) => (
    <Needs key={opens} right="Alter" on={ofProcessor(name)}>
      <button type="button" className="button" onClick={() => setAction(opens)}>
        {label}
      </button>
    </Needs>
  );
  const onClose = () => setAction(undefined);
  const params = { path: { name } };
  return (
    <Section
      title="Shadow"
      summary={shadow === undefined ? "Try another module or other parameters beside this processor." : <Summary shadow={shadow} />}
      actions={shadow === undefined ? button("start", "Start a shadow") : [button("promote", "Promote"), button("delete", "Delete")]}
    >
      {shadow !== undefined && (
        <>
          <ModuleFacts module={shadow.processor.module} config={shadow.processor.config} />
          <Comparison key={`${version} ${shadow.changed_at}`} />
        </>
      )}
      {action === "start" && <StartDialog module={module} onClose={onClose} />}
      {action === "promote" && (
        <ActionDialog
          title="Promote shadow"
          failure="Could not promote the shadow"
          request={() => responseBody(api.POST("/api/v1/processors/{name}/shadow/promote", { params, body: {} }))}
          onClose={onClose}
        >
          <p>The processor takes the shadow's module and parameters. The shadow and its topics are deleted.</p>
          <Note tone="warn">The processor keeps its own state. If the new module cannot read that state, replay afterwards.</Note>
        </ActionDialog>
      )}
      {action === "delete" && (
        <ActionDialog
          title="Delete shadow"
          failure="Could not delete the shadow"
          isDangerous
          request={() => responseBody(api.DELETE("/api/v1/processors/{name}/shadow", { params }))}
          onClose={onClose}
        >
          <p>This deletes the shadow with its state, results and dead letters. The processor is not affected.</p>
        </ActionDialog>
      )}
    </Section>
  );
}

function Summary({ shadow: { processor, status, lag } }: { shadow: ProcessorStats }) {
  return (
    <>
      <Link className="wrap" to="/processors/$processor" params={{ processor: processor.name }}>
        {processor.name}
      </Link>{" "}
      is <StateBadge state={status.state} />. Lag: {formatCount(lag)}.
    </>
  );
}

function StartDialog({ module, onClose }: { module: Module | undefined; onClose: () => void }) {
  const processor = useProcessor();
  const modules = useQuery(modulesQuery).data?.modules ?? [];
  const [draft, setDraft] = useState(() => draftOf(module, processor));
  const form = { draft, errors: new Map(), set: (part: Partial<Draft>) => setDraft((before) => changed(before, part, modules)) };
  const body = { module: draft.module?.sha256, config: withoutEmpty(draft.config), from: startOf(draft) };
  const params = { path: { name: processor.name } };
  return (
    <ActionDialog
      title="Start shadow"
      failure="Could not start the shadow"
      request={() => responseBody(api.PUT("/api/v1/processors/{name}/shadow", { params, body }))}
      onClose={onClose}
    >
      <p>A shadow reads the same input with an empty state, and writes to topics of its own. The processor is not affected.</p>
      <div className="deploy">
        <div className="form">
          <ModuleSelect form={form} isWhole isRequired />
          <StartFields form={form} />
        </div>
        <ModuleParameters form={form} />
      </div>
    </ActionDialog>
  );
}
