// The controls that change how messages are shown, and move them to and from files.
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { useMessagesRoute } from "./route";
import { FORMATS } from "./search";

const DIALOGS = [
  ["columns", "Columns"],
  ["download", "Download"],
] as const;

export function ListActions() {
  const { topic, format, usualFormat, change, replace } = useMessagesRoute();
  return (
    <div className="list-actions optional">
      <label className="field">
        Show as
        <select value={format} onChange={({ target }) => change({ format: FORMATS.find((one) => one === target.value && one !== usualFormat) })}>
          <option value={usualFormat}>auto</option>
          {usualFormat === "schema" && <option value="auto">no schema</option>}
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
