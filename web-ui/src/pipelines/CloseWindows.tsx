// Ends a file: makes a pipeline write the results that wait for a later record.
import { getRouteApi } from "@tanstack/react-router";
import { createContext, type ReactNode, use, useCallback, useState } from "react";
import { ofPipeline } from "../access/identity";
import { Needs } from "../access/Needs";
import { ActionDialog } from "../parts/ActionDialog";
import { closeWindows } from "./requests";

const route = getRouteApi("/pipelines/$pipeline");
const OpenDialog = createContext<(() => void) | undefined>(undefined);

/** Holds the dialog for the buttons inside it. Most of them vanish during the request, together with the waiting results. */
export function CloseWindowsScope({ children }: { children: ReactNode }) {
  const { pipeline } = route.useParams();
  const [isOpen, setOpen] = useState(false);
  const open = useCallback(() => setOpen(true), []);

  return (
    <OpenDialog value={open}>
      {children}
      {isOpen && (
        <ActionDialog title="Close windows" failure="Could not close the windows" request={() => closeWindows(pipeline)} onClose={() => setOpen(false)}>
          <p>The pipeline reads what its inputs hold, and then writes every result that still waits. Do this at the end of a file.</p>
          <p>Records that arrive for those windows afterwards are late, and do not count. Newer windows work as before.</p>
        </ActionDialog>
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
