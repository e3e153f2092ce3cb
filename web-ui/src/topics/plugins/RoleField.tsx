// Chooses the plugin of one role: none, an uploaded module, or a script in the editor.
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { MODULES, useRight } from "../../access/identity";
import { CodeEditor } from "../../editor/CodeEditor";
import { Field } from "../../parts/Field";
import { Note, ProblemNotice } from "../../parts/Notice";
import { ModuleOptions } from "../../processors/Parameters";
import type { Module } from "../../processors/queries";
import type { Choice } from "./draft";
import { type Outcome, sourceQuery } from "./requests";
import type { Role } from "./roles";

interface RoleFieldProps {
  role: Role;
  choice: Choice;
  modules: Module[];
  /** The errors of all roles. */
  errors: Outcome["errors"] | undefined;
  onChange: (choice: Choice) => void;
}

export function RoleField({ role, choice, modules, errors, onChange }: RoleFieldProps) {
  const digest = choice.kind === "module" ? choice.module : undefined;
  const mayUpload = useRight("Write", MODULES);
  const source = useQuery({ ...sourceQuery(digest ?? ""), enabled: digest !== undefined && mayUpload });
  const code = choice.kind === "script" ? choice.code : source.data;

  const error = choice.kind === "none" ? undefined : errors?.find((found) => found.role === role.name);
  const marks = error?.line ? [{ line: error.line, column: error.column ?? 1, message: error.message }] : [];

  const select = (value: string) => {
    if (value === "script") onChange({ kind: "script", code: choice.code ?? role.template });
    else if (value === "none") onChange({ kind: "none", code: choice.code });
    else onChange({ kind: "module", module: value, code: choice.code });
  };

  const about = digest && (
    <>
      {modules.find(({ sha256 }) => sha256 === digest)?.doc || role.purpose}{" "}
      <Link to="/processors" search={{ module: digest }}>
        Show the module
      </Link>
    </>
  );

  return (
    <div className="role" data-plugin={role.name}>
      <Field label={role.label} hint={about ?? role.purpose}>
        {(control) => (
          <select {...control} value={digest ?? choice.kind} onChange={(event) => select(event.target.value)}>
            <option value="none">none</option>
            <option value="script">JavaScript, written here</option>
            <ModuleOptions modules={modules.filter(({ world }) => world === role.world)} />
          </select>
        )}
      </Field>
      {source.isError && <ProblemNotice error={source.error} title="Could not load the module's script" />}
      {typeof code === "string" && (
        <CodeEditor
          language="javascript"
          label={`Code of the ${role.label.toLowerCase()}`}
          value={code}
          errors={marks}
          onChange={(text) => onChange({ ...choice, kind: "script", code: text })}
        />
      )}
      {error !== undefined && (
        <Note tone="bad" role="alert">
          {error.line !== null && <b>Line {error.line}: </b>}
          <span className="reason">{error.message}</span>
        </Note>
      )}
    </div>
  );
}
