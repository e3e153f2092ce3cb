// Chooses the file and the topic of an import, and whether the file has plain data or whole messages.
import { useIsMutating, useQuery } from "@tanstack/react-query";
import { useId, useState } from "react";
import { isMissing } from "../api/problem";
import { formatBytes } from "../format";
import { Choice } from "../parts/Controls";
import { Dialog } from "../parts/Dialog";
import { useDroppedFile } from "../parts/dropping";
import { Field } from "../parts/Field";
import { QueryState } from "../parts/Notice";
import { useSettled } from "../parts/settled";
import "../styles/import.css";
import { recordCount, topicQuery, topicsQuery } from "../topics/queries";
import { DataImport } from "./DataImport";
import type { ChosenFile } from "./FileImport";
import { type Content, contentsOf, isTopicName, topicNameOf } from "./guesses";
import { type Keeps, type KeepsProps, MessagesImport } from "./MessagesImport";
import { IMPORT_MUTATION, type Target } from "./requests";

const CONTENTS = [
  ["values", "Plain values"],
  ["messages", "Whole messages"],
] as const;

interface ImportDialogProps {
  topic: string | undefined;
  chosen: ChosenFile | undefined;
  onFile: (file: File) => void;
  onClose: () => void;
}

export default function ImportDialog({ topic, chosen, onFile, onClose }: ImportDialogProps) {
  // Another file would replace the report of the running import.
  const isWriting = useIsMutating({ mutationKey: IMPORT_MUTATION }) > 0;
  const isOver = useDroppedFile(isWriting ? undefined : onFile);
  // These carry over to the next file.
  const [keeps, setKeeps] = useState<Keeps>({ partition: true, timestamp: true });

  return (
    <Dialog title={topic === undefined ? "Import a file" : `Import into ${topic}`} onClose={onClose}>
      <div className="import stack">
        <div className={chosen === undefined ? "drop-area empty" : "drop-area"} data-drop="file" data-over={isOver}>
          {chosen === undefined ? (
            <p>Drop a CSV, JSON, JSON Lines or log file here. It can be compressed with gzip or zstd.</p>
          ) : (
            <p className="wrap">
              <b>{chosen.file.name}</b> <span className="quiet">{formatBytes(chosen.file.size)}</span>
            </p>
          )}
          <label className="button file-picker">
            Choose a file
            <span className="hidden">: a CSV, JSON or NDJSON file</span>
            <input
              type="file"
              disabled={isWriting}
              onChange={({ target }) => {
                if (target.files?.[0] !== undefined) onFile(target.files[0]);
                target.value = "";
              }}
            />
          </label>
        </div>
        {chosen !== undefined && (
          <FileForm key={chosen.sequence} file={chosen.file} topic={topic} isWriting={isWriting} keeps={keeps} setKeeps={setKeeps} />
        )}
      </div>
    </Dialog>
  );
}

function FileForm({ file, topic, isWriting, ...keeping }: KeepsProps & { file: File; topic: string | undefined; isWriting: boolean }) {
  const [typed, setTyped] = useState(topic ?? topicNameOf(file.name));
  const [wantedContent, setContent] = useState<Content>();
  const [isWritten, setWritten] = useState(false);
  const contents = useQuery({ queryKey: ["import", useId()], queryFn: () => contentsOf(file), staleTime: "static", gcTime: 0 });

  const name = useSettled(typed);
  const target: Target = { topic: name, isReady: name === typed && isTopicName(name), onWritten: () => setWritten(true) };

  if (contents.data === undefined) return <QueryState query={contents} what="the file" />;
  const content = wantedContent ?? contents.data[0];

  return (
    <>
      <fieldset className="form" disabled={isWriting} hidden={isWritten}>
        {topic === undefined && <TopicField typed={typed} target={target} onChange={setTyped} />}
        {contents.data.length > 1 && (
          <div className="whole file-format">
            <Choice label="Content" value={content} options={CONTENTS} onChange={setContent} />
            <span className="quiet">
              {content === "messages" ? "Each line has the key, value and headers of a message, as in a download." : "Each object becomes a value."}
            </span>
          </div>
        )}
      </fieldset>
      {content === "messages" ? <MessagesImport file={file} target={target} {...keeping} /> : <DataImport file={file} target={target} />}
    </>
  );
}

function TopicField({ typed, target, onChange }: { typed: string; target: Target; onChange: (name: string) => void }) {
  const list = useId();
  const topics = useQuery(topicsQuery()).data?.topics ?? [];
  const detail = useQuery({ ...topicQuery(target.topic), enabled: target.isReady, refetchInterval: false });

  let hint = "A new or an existing topic";
  if (isMissing(detail.error)) hint = "A new topic, with one partition and no retention limit";
  else if (detail.isSuccess) hint = recordCount(detail.data) > 0 ? "This topic already has messages. The file is added to them." : "An existing topic";

  return (
    <Field label="Topic" hint={hint} error={isTopicName(typed) ? null : "Use letters, digits, dot, underscore and hyphen"}>
      {(control) => (
        <>
          <input {...control} list={list} autoComplete="off" value={typed} onChange={(event) => onChange(event.target.value.trim())} />
          <datalist id={list}>{topics.map(({ name, internal }) => !internal && <option key={name} value={name} />)}</datalist>
        </>
      )}
    </Field>
  );
}
