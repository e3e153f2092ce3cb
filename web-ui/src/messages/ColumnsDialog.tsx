// Chooses the JSON fields that the table shows.
import { type MouseEvent, useState } from "react";
import { Check } from "../parts/Controls";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { WHOLE_VALUE } from "./columns";
import { useMessagesRoute } from "./route";

export function ColumnsDialog({ available, shown }: { available: string[]; shown: string[] }) {
  const { replace, closeDialog } = useMessagesRoute();
  const [edited, setEdited] = useState<string[]>();
  const chosen = edited ?? shown;
  const paths = [...new Set([...available, ...shown, ...chosen])];
  const toggle = (path: string, isChosen: boolean) =>
    setEdited(paths.filter((other) => (other === path ? isChosen : chosen.includes(other))));
  const apply = (columns: string | undefined) => (event: MouseEvent) => {
    replace({ columns });
    event.currentTarget.closest("dialog")?.close();
  };
  return (
    <Dialog title="Columns" onClose={closeDialog}>
      <p>
        {paths.length === 0
          ? "No value on this page is a JSON object."
          : "Select the JSON fields to show. With none, the table shows whole values."}
      </p>
      <div className="field-list mono">
        {paths.map((path) => (
          <Check key={path} label={path} checked={chosen.includes(path)} onChange={(isChosen) => toggle(path, isChosen)} />
        ))}
      </div>
      <DialogButtons>
        <button type="button" className="button" onClick={() => setEdited([])}>
          Select none
        </button>
        <button type="button" className="button" onClick={apply(undefined)}>
          Automatic
        </button>
        <button type="button" className="button primary" onClick={apply(chosen.join(",") || WHOLE_VALUE)}>
          Apply
        </button>
      </DialogButtons>
    </Dialog>
  );
}
