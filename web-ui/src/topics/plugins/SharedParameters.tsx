// The parameters that a topic's plugins share. Those of a new script are added by name, because only an upload lists them.
import { type FormEvent, useState } from "react";
import { Field } from "../../parts/Field";
import type { Config } from "../../processors/draft";
import { ParameterFields } from "../../processors/Parameters";
import type { Module } from "../../processors/queries";
import { type Draft, hasScript, parametersOf } from "./draft";

interface SharedParametersProps {
  draft: Draft;
  modules: Module[];
  onChange: (config: Config) => void;
}

export function SharedParameters({ draft, modules, onChange }: SharedParametersProps) {
  const [typed, setTyped] = useState("");
  const parameters = parametersOf(draft, modules);
  if (parameters.length === 0 && !hasScript(draft)) return null;

  const name = typed.trim();
  const add = (event: FormEvent) => {
    event.preventDefault();
    if (!Object.hasOwn(draft.config, name)) onChange({ ...draft.config, [name]: "" });
    setTyped("");
  };

  return (
    <div className="role">
      <h3>Parameters</h3>
      <div className="form">
        <ParameterFields parameters={parameters} config={draft.config} errors={new Map()} onChange={onChange} />
        {hasScript(draft) && (
          <form className="whole" onSubmit={add}>
            <Field label="New parameter" hint="Enter a name that the script declares under “parameters”.">
              {(control) => (
                <div className="adding">
                  <input {...control} placeholder="name" autoComplete="off" value={typed} onChange={(event) => setTyped(event.target.value)} />
                  <button type="submit" className="button" disabled={name === ""}>
                    Add
                  </button>
                </div>
              )}
            </Field>
          </form>
        )}
      </div>
    </div>
  );
}
