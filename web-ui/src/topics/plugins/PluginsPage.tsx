// The Plugins tab of a topic: its serdes, partitioner and validator, beside a test of them.
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { type ComponentProps, useState } from "react";
import { MODULES, ofTopic, useRight } from "../../access/identity";
import { Needs } from "../../access/Needs";
import { useIsWorker } from "../../brokers/queries";
import { LeaveGuard } from "../../editor/LeaveGuard";
import { Section } from "../../parts/Head";
import { Note, QueryState } from "../../parts/Notice";
import { useSettled } from "../../parts/settled";
import { type Module, modulesQuery, topicPluginsQuery } from "../../processors/queries";
import "../../styles/plugins.css";
import { BindDialog } from "./BindDialog";
import { type Draft, draftOf, emptySecrets, hasScript, isEmpty, isSame, requestOf, type TrialRequest, withChoice } from "./draft";
import { trialQuery } from "./requests";
import { RoleField } from "./RoleField";
import { ROLES } from "./roles";
import { SharedParameters } from "./SharedParameters";
import { recordsOf, type Sample, Trial } from "./Trial";

const route = getRouteApi("/topics/$topic/plugins");

const POLL_MS = 5000;
const NO_PLUGINS = draftOf({ config: {} });

export function PluginsPage() {
  const { topic } = route.useParams();
  const binding = useQuery({ ...topicPluginsQuery(topic), refetchInterval: POLL_MS });
  const modules = useQuery(modulesQuery);

  return (
    <>
      <QueryState query={binding.isSuccess ? modules : binding} what="the plugins" />
      {binding.data && modules.data && <PluginsForm topic={topic} bound={draftOf(binding.data)} modules={modules.data.modules} />}
    </>
  );
}

interface Edit {
  /** What was bound when the edit began. */
  base: Draft;
  draft: Draft;
}

function PluginsForm({ topic, bound, modules }: { topic: string; bound: Draft; modules: Module[] }) {
  const [edit, setEdit] = useState<Edit>();
  const [sample, setSample] = useState<Sample>({ source: "stored" });
  const [proposed, setProposed] = useState<Draft>();

  const draft = edit?.draft ?? bound;
  const isChanged = !isSame(draft, bound);
  const change = (next: Draft) => setEdit({ base: edit?.base ?? bound, draft: next });
  const { query, isCurrent } = useTrial(topic, { ...requestOf(draft), records: recordsOf(sample, draft) });

  // A worker cannot make Apache Kafka run a validator.
  const isWorker = useIsWorker();
  const roles = ROLES.filter(({ name }) => !isWorker || name !== "validator");

  const actions = (
    <>
      {!isEmpty(bound) && (
        <NeedsToBind topic={topic} draft={NO_PLUGINS}>
          <button type="button" className="button" onClick={() => setProposed(NO_PLUGINS)}>
            Unbind all
          </button>
        </NeedsToBind>
      )}
      <NeedsToBind topic={topic} draft={draft}>
        <button type="button" className="button primary" disabled={!isChanged} onClick={() => setProposed(draft)}>
          Bind plugins
        </button>
      </NeedsToBind>
    </>
  );

  return (
    <div className="plugins">
      <Section title="Plugins" summary={summaryOf(bound, isChanged)} actions={actions}>
        {isChanged && edit !== undefined && !isSame(edit.base, bound) && proposed === undefined && (
          <Note tone="warn">The topic's plugins have changed since you began. Binding yours undoes that change.</Note>
        )}
        {emptySecrets(draft, modules).map((name) => (
          <Note key={name}>
            The test runs without the secret <code>{name}</code> until you enter it, so it can fail where a bound plugin works.
          </Note>
        ))}
        {roles.map((role) => (
          <RoleField
            key={role.name}
            role={role}
            choice={draft[role.name]}
            modules={modules}
            errors={query.data?.errors}
            onChange={(choice) => change(withChoice(draft, role.name, choice, modules))}
          />
        ))}
        {!isEmpty(draft) && <SharedParameters draft={draft} modules={modules} onChange={(config) => change({ ...draft, config })} />}
      </Section>
      <Trial topic={topic} draft={draft} bound={bound} sample={sample} onSample={setSample} query={query} isCurrent={isCurrent} />
      {proposed !== undefined && (
        <BindDialog
          topic={topic}
          draft={proposed}
          bound={bound}
          modules={modules}
          onBound={() => setEdit(undefined)}
          onClose={() => setProposed(undefined)}
        />
      )}
      <LeaveGuard isChanged={isChanged && hasScript(draft)} />
    </div>
  );
}

function summaryOf(bound: Draft, isChanged: boolean): string {
  if (isChanged) return "Your changes are not bound yet.";
  return isEmpty(bound) ? "No plugin is bound." : "These plugins are bound.";
}

/** Runs the request after each pause in typing. Until then, the previous outcome stays. */
function useTrial(topic: string, request: TrialRequest) {
  const wanted = JSON.stringify(request);
  const settled = useSettled(wanted);
  const body = JSON.parse(settled) as TrialRequest;

  const enabled = ROLES.some(({ name }) => body[name] !== undefined);
  const query = useQuery({ ...trialQuery(topic, body, "editing"), enabled, placeholderData: enabled ? keepPreviousData : undefined });

  return { query, isCurrent: settled === wanted && !query.isFetching };
}

type NeedsProps = ComponentProps<typeof Needs>;

/** Binding needs several rights. This names the first that is missing. */
function NeedsToBind({ topic, draft, children }: { topic: string; draft: Draft; children: NeedsProps["children"] }) {
  const on = ofTopic(topic);
  const mayRead = useRight("Read", on);
  const mayWrite = useRight("Write", on);
  const mayUpload = useRight("Write", MODULES);

  let needed: Pick<NeedsProps, "right" | "on"> = { right: "AlterConfigs", on };
  if (!mayRead) needed = { right: "Read", on };
  else if (!mayWrite) needed = { right: "Write", on };
  else if (hasScript(draft) && !mayUpload) needed = { right: "Write", on: MODULES };

  return <Needs {...needed}>{children}</Needs>;
}
