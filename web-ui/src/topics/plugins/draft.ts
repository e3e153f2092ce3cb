// The state of the Plugins tab: what is chosen for each role, and the parameters that the plugins share.
import type { Schemas } from "../../api/client";
import { type Config, declaredValues } from "../../processors/draft";
import type { Parameter } from "../../processors/fields";
import type { Module } from "../../processors/queries";
import { withoutEmpty } from "../../processors/spec";
import { type RoleName, ROLES } from "./roles";

export type Binding = Schemas["TopicPlugins"];
export type TrialRequest = Schemas["TopicPluginTestRequest"];

export interface Choice {
  kind: "none" | "module" | "script";
  /** The digest of the chosen module, or of the module that the script was opened from. */
  module?: string;
  /** The typed script. It is kept while something else is chosen, so that trying a module loses no work. */
  code?: string;
}

export interface Draft extends Record<RoleName, Choice> {
  config: Config;
}

export function draftOf(binding: Binding): Draft {
  const choiceOf = (module: string | null | undefined): Choice => (module ? { kind: "module", module } : { kind: "none" });

  return {
    value_serde: choiceOf(binding.value_serde),
    key_serde: choiceOf(binding.key_serde),
    partitioner: choiceOf(binding.partitioner),
    validator: choiceOf(binding.validator),
    config: binding.config,
  };
}

export function isEmpty(draft: Draft): boolean {
  return ROLES.every(({ name }) => draft[name].kind === "none");
}

export function hasScript(draft: Draft): boolean {
  return ROLES.some(({ name }) => draft[name].kind === "script");
}

/** Drops the values that only the replaced module declares. A value that was added by name stays. */
export function withChoice(before: Draft, role: RoleName, choice: Choice, modules: Module[]): Draft {
  const draft = { ...before, [role]: choice };
  const declaredBefore = declaredValues(declaredParameters(before, modules), before.config);
  const declared = declaredValues(declaredParameters(draft, modules), before.config);
  const kept = Object.entries(before.config).filter(([name]) => name in declared || !(name in declaredBefore));

  return { ...draft, config: Object.fromEntries(kept) };
}

/** A name that two plugins declare appears once, and is secret if either says so. */
function declaredParameters(draft: Draft, modules: Module[]): Parameter[] {
  const chosen = modules.filter(({ sha256 }) => ROLES.some(({ name }) => draft[name].module === sha256));
  const byName = new Map<string, Parameter>();

  for (const parameter of chosen.flatMap(({ parameters }) => parameters)) {
    if (!byName.get(parameter.name)?.secret) byName.set(parameter.name, parameter);
  }

  return [...byName.values()];
}

/** The declared parameters, then those that were added by name. */
export function parametersOf(draft: Draft, modules: Module[]): Parameter[] {
  const declared = declaredParameters(draft, modules);
  const added = Object.keys(draft.config).filter((key) => !declared.some(({ name }) => name === key));

  return [...declared, ...added.map((name) => ({ name, doc: "", required: false, secret: false }))];
}

/** The API returns no secrets, and neither a test nor a new binding uses the stored ones. */
export function emptySecrets(draft: Draft, modules: Module[]): string[] {
  return declaredParameters(draft, modules).flatMap(({ name, secret }) => (secret && !draft.config[name] ? name : []));
}

export function requestOf(draft: Draft): TrialRequest {
  if (isEmpty(draft)) return {};

  const request: TrialRequest = { config: withoutEmpty(draft.config) };

  for (const { name } of ROLES) {
    const { kind, module, code } = draft[name];
    if (kind === "module") request[name] = { module };
    if (kind === "script") request[name] = { code };
  }

  return request;
}

export function isSame(first: Draft, second: Draft): boolean {
  return JSON.stringify(requestOf(first)) === JSON.stringify(requestOf(second));
}

export function changesRole(draft: Draft, bound: Draft, role: RoleName): boolean {
  return draft[role].kind !== bound[role].kind || draft[role].module !== bound[role].module;
}
