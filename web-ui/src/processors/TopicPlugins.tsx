// Shows and binds a topic's validator, serdes and partitioner.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type FormEvent, Fragment, useState } from "react";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody, type Schemas } from "../api/client";
import { useIsWorker } from "../brokers/queries";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { Field } from "../parts/Field";
import { Section } from "../parts/Head";
import { ProblemNotice, QueryState } from "../parts/Notice";
import { declaredValues } from "./draft";
import type { Parameter } from "./fields";
import { ConfigFacts, ModuleLink, ModuleOptions, ParameterFields } from "./Parameters";
import { type Module, modulesQuery, topicPluginsQuery } from "./queries";
import { type Errors, missingParameters, withoutEmpty } from "./spec";

type Binding = Schemas["TopicPlugins"];

const ROLES = [
  { role: "validator", label: "Validator", world: "validator" },
  { role: "key_serde", label: "Key serde", world: "serde" },
  { role: "value_serde", label: "Value serde", world: "serde" },
  { role: "partitioner", label: "Partitioner", world: "partitioner" },
] as const;

const isEmpty = (binding: Binding) => ROLES.every(({ role }) => !binding[role]);

/** A worker cannot make Apache Kafka run a validator. */
const rolesOf = (isWorker: boolean) => ROLES.filter(({ role }) => !isWorker || role !== "validator");

export function TopicPlugins({ topic }: { topic: string }) {
  const query = useQuery(topicPluginsQuery(topic));
  const { data: binding } = query;
  const [isEditing, setEditing] = useState(false);
  const isWorker = useIsWorker();
  const action = (
    <Needs right="AlterConfigs" on={ofTopic(topic)}>
      <button type="button" className="button" disabled={binding === undefined} onClick={() => setEditing(true)}>
        Bind plugins
      </button>
    </Needs>
  );
  return (
    <Section title="Plugins" summary={binding && summaryOf(binding)} actions={action}>
      <QueryState query={query} what="the plugins" />
      {binding !== undefined && !isEmpty(binding) && (
        <dl className="facts settings">
          {rolesOf(isWorker).map(({ role, label }) => (
            <Fragment key={role}>
              <dt>{label}</dt>
              <dd>{binding[role] ? <ModuleLink digest={binding[role]} /> : "none"}</dd>
            </Fragment>
          ))}
          <ConfigFacts config={binding.config} />
        </dl>
      )}
      {isEditing && binding !== undefined && <BindDialog topic={topic} current={binding} onClose={() => setEditing(false)} />}
    </Section>
  );
}

function summaryOf(binding: Binding): string {
  const validator = binding.validator ? "The validator checks the records of all producers." : "Records are not validated.";
  const others = isEmpty({ ...binding, validator: null })
    ? "No serde or partitioner is bound."
    : "Serdes and the partitioner apply to the HTTP API, this UI and pipelines, not to Kafka clients.";
  return `${validator} ${others}`;
}

function BindDialog({ topic, current, onClose }: { topic: string; current: Binding; onClose: () => void }) {
  const [draft, setDraft] = useState(current);
  const [errors, setErrors] = useState<Errors>(new Map());
  const isWorker = useIsWorker();
  const uploaded = useQuery(modulesQuery);
  const modules = uploaded.data?.modules ?? [];
  const queries = useQueryClient();
  const saving = useMutation({
    mutationFn: () => bind(topic, draft),
    onSuccess: async () => {
      await queries.invalidateQueries();
      onClose();
    },
  });
  const parameters = parametersOf(draft, modules);
  const select = (next: Binding) => setDraft({ ...next, config: declaredValues(parametersOf(next, modules), next.config) });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    const missing = missingParameters(parameters, draft.config);
    setErrors(missing);
    if (missing.size === 0) saving.mutate();
  };
  return (
    <Dialog title="Bind plugins" onClose={onClose}>
      <form onSubmit={submit}>
        <p>
          {isWorker
            ? "These plugins"
            : "A validator checks the new records of all producers, including Kafka clients and processors. The other plugins"}{" "}
          apply only to the HTTP API, this UI and pipelines. Stored messages are not affected. Upload modules on the <Link to="/processors">Processors</Link> page.
        </p>
        <QueryState query={uploaded} what="modules" />
        <div className="form">
          {rolesOf(isWorker).map(({ role, label, world }) => (
            <Field key={role} label={label} isWhole hint={modules.find(({ sha256 }) => sha256 === draft[role])?.doc}>
              {(control) => (
                <select
                  {...control}
                  value={draft[role] ?? ""}
                  onChange={(event) => select({ ...draft, [role]: event.target.value || null })}
                >
                  <option value="">none</option>
                  <ModuleOptions modules={modules.filter((module) => module.world === world)} />
                </select>
              )}
            </Field>
          ))}
          <ParameterFields
            parameters={parameters}
            config={draft.config}
            errors={errors}
            onChange={(config) => setDraft({ ...draft, config })}
          />
        </div>
        {saving.isError && <ProblemNotice error={saving.error} title="Could not bind the plugins" />}
        <DialogButtons>
          <button type="submit" className="button primary" disabled={saving.isPending || uploaded.data === undefined}>
            Save plugins
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}

/** The plugins of a topic share one configuration, so a name that two of them declare appears once. */
function parametersOf(binding: Binding, modules: Module[]): Parameter[] {
  const declared = modules
    .filter(({ sha256 }) => ROLES.some(({ role }) => binding[role] === sha256))
    .flatMap(({ parameters }) => parameters);
  return [...new Map(declared.map((parameter) => [parameter.name, parameter])).values()];
}

async function bind(topic: string, binding: Binding): Promise<void> {
  const params = { path: { topic } };
  if (isEmpty(binding)) await responseBody(api.DELETE("/api/v1/topics/{topic}/plugins", { params }));
  else
    await responseBody(
      api.PUT("/api/v1/topics/{topic}/plugins", { params, body: { ...binding, config: withoutEmpty(binding.config) } }),
    );
}
