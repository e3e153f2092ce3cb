// A processor's previous module and parameters, and the button that returns to them.
import { useState } from "react";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody } from "../api/client";
import { ActionDialog } from "../parts/ActionDialog";
import { Section } from "../parts/Head";
import { useProcessor } from "./current";
import { ModuleFacts } from "./Parameters";

export function Rollback() {
  const { name, previous } = useProcessor();
  const [isOpen, setOpen] = useState(false);
  const action = (
    <Needs right="Alter" on={ofProcessor(name)}>
      <button type="button" className="button" onClick={() => setOpen(true)}>
        Roll back
      </button>
    </Needs>
  );
  return (
    <>
      {previous && (
        <Section title="Previous version" summary={`The module and parameters of version ${previous.version}.`} actions={action}>
          <ModuleFacts module={previous.module} config={previous.config} />
        </Section>
      )}
      {isOpen && (
        <ActionDialog
          title="Roll back processor"
          failure="Could not roll back the processor"
          request={() => responseBody(api.POST("/api/v1/processors/{name}/rollback", { params: { path: { name } }, body: {} }))}
          onClose={() => setOpen(false)}
        >
          <p>
            This returns to the previous module, parameters and outputs. The state, the position and the results are kept, so that module
            must be able to read the current state. Only one step back is possible.
          </p>
        </ActionDialog>
      )}
    </>
  );
}
