// Accepts a file that is dropped anywhere on the page.
import { useLayoutEffect, useState } from "react";

/** Returns whether a file is being dragged over the page. Without `onFile`, a drop does nothing. */
export function useDroppedFile(onFile?: (file: File) => void): boolean {
  const [isOver, setOver] = useState(false);
  // The listeners must exist as soon as the page invites a drop.
  useLayoutEffect(() => {
    const stop = new AbortController();
    const handle = (event: DragEvent) => {
      if (!event.dataTransfer?.types.includes("Files")) return;
      event.preventDefault();
      setOver(event.type === "dragover");
      const [file] = event.dataTransfer.files;
      if (event.type === "drop" && file !== undefined) onFile?.(file);
    };
    for (const type of ["dragover", "dragleave", "drop"] as const)
      document.addEventListener(type, handle, { signal: stop.signal });
    return () => stop.abort();
  }, [onFile]);
  return isOver;
}
