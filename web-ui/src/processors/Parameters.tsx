// Shows and edits a module and its parameters, for processors and topic plugins.
import { Link } from "@tanstack/react-router";
import { Fragment, useId } from "react";
import { Field } from "../parts/Field";
import type { Config } from "./draft";
import { namesField, type Parameter } from "./fields";
import { type Module, useModule } from "./queries";
import type { Errors } from "./spec";

/** Two builds of a module can have the same name and version. */
function labelOf({ name, version, sha256 }: Module): string {
  return `${name} ${version} (${sha256.slice(0, 8)})`;
}

export function ModuleLink({ digest }: { digest: string }) {
  const module = useModule(digest);
  return (
    <Link to="/processors" search={{ module: digest }}>
      {module === undefined ? digest : labelOf(module)}
    </Link>
  );
}

export function ModuleOptions({ modules }: { modules: Module[] }) {
  return modules.map((module) => (
    <option key={module.sha256} value={module.sha256}>
      {labelOf(module)}
    </option>
  ));
}

export function ModuleFacts({ module, config }: { module: string | null | undefined; config: Config }) {
  return (
    <dl className="facts settings">
      <dt>Module</dt>
      <dd>{module ? <ModuleLink digest={module} /> : "none"}</dd>
      <ConfigFacts config={config} />
    </dl>
  );
}

/** Entries of a `dl`. */
export function ConfigFacts({ config }: { config: Config }) {
  return Object.entries(config).map(([name, value]) => (
    <Fragment key={name}>
      <dt>
        <code>{name}</code>
      </dt>
      <dd>
        <code>{value}</code>
      </dd>
    </Fragment>
  ));
}

interface ParameterFieldsProps {
  parameters: Parameter[];
  config: Config;
  errors: Errors;
  /** The input's fields with an example value each, to offer for parameters that name a field. */
  fields?: Map<string, string>;
  onChange: (config: Config) => void;
}

export function ParameterFields({ parameters, config, errors, fields, onChange }: ParameterFieldsProps) {
  const fieldList = useId();
  return (
    <>
      <datalist id={fieldList}>
        {Array.from(fields ?? [], ([name, example]) => (
          <option key={name} value={name} label={`${name}: ${example}`} />
        ))}
      </datalist>
      {parameters.map((parameter) => {
        const { name, required, secret, doc } = parameter;
        const value = config[name] || parameter.default;
        const isUnknown = namesField(parameter) && value && fields !== undefined && fields.size > 0 && !fields.has(value);
        const hint = (
          <>
            {isUnknown && <b className="warn">Field “{value}” was not found in the latest records. </b>}
            {doc} {secret && "Secrets are not shown. Enter this one each time you save."}
          </>
        );
        return (
          <Field key={name} label={required ? `${name} (required)` : name} hint={hint} error={errors.get(`config.${name}`)}>
            {(control) => (
              <input
                {...control}
                name={`config.${name}`}
                autoComplete={secret ? "new-password" : "off"}
                type={secret ? "password" : "text"}
                list={namesField(parameter) ? fieldList : undefined}
                placeholder={parameter.default ?? undefined}
                value={config[name] ?? ""}
                onChange={(event) => onChange({ ...config, [name]: event.target.value })}
              />
            )}
          </Field>
        );
      })}
    </>
  );
}
