// Ends a file: makes a pipeline write the results that wait for a later record.
import { getRouteApi } from "@tanstack/react-router";
import { createContext, type ReactNode, use, useCallback, useState } from "react";
import { ofPipeline } from "../access/identity";
import { Needs } from "../access/Needs";
import { ActionDialog } from "../parts/ActionDialog";
import { Dialog } from "../parts/Dialog";
import { Note } from "../parts/Notice";
import { withCode } from "../parts/Todo";
import { closeWindows } from "./requests";

const route = getRouteApi("/pipelines/$pipeline");
const OpenDialog = createContext<(() => void) | undefined>(undefined);

/** Holds the dialog for the buttons inside it. Most of them vanish during the request, together with the waiting results. */
export function CloseWindowsScope({ children }: { children: ReactNode }) {
  const { pipeline } = route.useParams();
  const [isOpen, setOpen] = useState(false);
  const open = useCallback(() => setOpen(true), []);

  const [warnings, setWarnings] = useState<string[]>([]);
  const close = async () => setWarnings((await closeWindows(pipeline)).warnings);

  return (
    <OpenDialog value={open}>
      {children}
      {isOpen && (
        <ActionDialog title="Close windows" failure="Could not close the windows" request={close} onClose={() => setOpen(false)}>
          <p>The pipeline reads what its inputs hold, and then writes every result that still waits. Do this at the end of a file.</p>
          <p>Records that arrive for those windows afterwards are late, and do not count. Newer windows work as before.</p>
        </ActionDialog>
      )}
      {!isOpen && warnings.length > 0 && (
        <Dialog title="The windows are closed" onClose={() => setWarnings([])}>
          {warnings.map((text) => (
            <Note key={text} tone="warn">
              Warning: {withCode(text)}
            </Note>
          ))}
        </Dialog>
      )}
    </OpenDialog>
  );
}

export function CloseWindowsButton() {
  const { pipeline } = route.useParams();
  const open = use(OpenDialog);

  return (
    <Needs right="Alter" on={ofPipeline(pipeline)}>
      <button type="button" className="button" onClick={open}>
        Close windows
      </button>
    </Needs>
  );
}
