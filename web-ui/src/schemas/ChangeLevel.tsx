// Changes the compatibility level of a subject.
import { useState } from "react";
import { ofSubject } from "../access/identity";
import { Needs } from "../access/Needs";
import { ActionDialog } from "../parts/ActionDialog";
import { Field } from "../parts/Field";
import { LEVELS } from "./describe";
import { setLevel } from "./requests";

export function ChangeLevel({ subject, level }: { subject: string; level: string }) {
  // Null while the dialog is closed.
  const [chosen, setChosen] = useState<string | null>(null);
  return (
    <>
      <Needs right="AlterConfigs" on={ofSubject(subject)}>
        <button type="button" className="button" onClick={() => setChosen(level)}>
          Change level
        </button>
      </Needs>
      {chosen !== null && (
        <ActionDialog title="Change the level" failure="Could not change the level" request={() => setLevel(subject, chosen)} onClose={() => setChosen(null)}>
          <p>The level applies to new versions of this subject. Existing versions are not checked again.</p>
          <Field label="Compatibility level" hint={LEVELS[chosen]}>
            {(control) => (
              <select {...control} value={chosen} onChange={({ target }) => setChosen(target.value)}>
                {Object.keys(LEVELS).map((name) => (
                  <option key={name}>{name}</option>
                ))}
              </select>
            )}
          </Field>
        </ActionDialog>
      )}
    </>
  );
}
