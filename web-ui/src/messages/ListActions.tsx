// The controls that change how messages are shown, and move them to and from files.
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { useMessagesRoute } from "./route";

const DIALOGS = [
  ["columns", "Columns"],
  ["download", "Download"],
] as const;

export function ListActions() {
  const { topic, search, change, replace } = useMessagesRoute();
  return (
    <div className="list-actions optional">
      <label className="field">
        Show as
        <select
          value={search.format ?? "auto"}
          onChange={({ target: { value } }) => change({ format: value === "text" || value === "base64" ? value : undefined })}
        >
          <option>auto</option>
          <option>text</option>
          <option>base64</option>
        </select>
      </label>
      {DIALOGS.map(([dialog, label]) => (
        <button key={dialog} type="button" className="button bare" onClick={() => replace({ dialog })}>
          {label}
        </button>
      ))}
      <Needs right="Write" on={ofTopic(topic)}>
        <button type="button" className="button bare" onClick={() => replace({ dialog: "import" })}>
          Import
        </button>
      </Needs>
    </div>
  );
}
