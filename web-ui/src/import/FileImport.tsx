// Opens the import when the URL says so, or when a file is dropped on the page. The dialog's code is loaded only then.
import { lazy, Suspense, useCallback, useState } from "react";
import { useDroppedFile } from "../parts/dropping";

const ImportDialog = lazy(() => import("./ImportDialog"));

export interface ChosenFile {
  file: File;
  /** Counts the choices, because a corrected file comes back under the same name. */
  sequence: number;
}

interface FileImportProps {
  /** If absent, the user names a new or an existing topic. */
  topic?: string;
  isOpen?: boolean;
  onClose?: () => void;
}

export function FileImport({ topic, isOpen = false, onClose }: FileImportProps) {
  const [chosen, setChosen] = useState<ChosenFile>();
  const choose = useCallback((file: File) => setChosen((before) => ({ file, sequence: (before?.sequence ?? 0) + 1 })), []);
  const isShown = isOpen || chosen !== undefined;
  const isOver = useDroppedFile(isShown ? undefined : choose);

  if (!isShown) return isOver && <p className="drop-hint">Drop the file to import it</p>;

  const close = () => {
    setChosen(undefined);
    onClose?.();
  };

  return (
    <Suspense>
      <ImportDialog topic={topic} chosen={chosen} onFile={choose} onClose={close} />
    </Suspense>
  );
}
