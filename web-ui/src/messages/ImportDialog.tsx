// Produces the messages of an NDJSON file.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useEffect, useRef, useState } from "react";
import { produceLines } from "../api/produce";
import { formatCount, formatQuantity } from "../format";
import { Check } from "../parts/Controls";
import { Dialog } from "../parts/Dialog";
import { Field } from "../parts/Field";
import { Note, ProblemNotice } from "../parts/Notice";
import { importFile, type ImportProgress } from "./importing";
import { useMessagesRoute } from "./route";

export function ImportDialog() {
  const { topic, closeDialog } = useMessagesRoute();
  const queries = useQueryClient();
  const [file, setFile] = useState<File>();
  const [keeps, setKeeps] = useState({ partition: true, timestamp: true });
  const [progress, setProgress] = useState<ImportProgress>();
  const running = useRef<AbortController>(null);
  useEffect(() => () => running.current?.abort(), []);

  const importing = useMutation({
    mutationFn: (chosen: File) => {
      running.current = new AbortController();
      const omitted = Object.entries(keeps).flatMap(([member, isKept]) => (isKept ? [] : [member]));
      return importFile(chosen, {
        omitted,
        send: (lines) => produceLines(topic, lines),
        onProgress: setProgress,
        signal: running.current.signal,
      });
    },
    onSettled: () => void queries.invalidateQueries({ queryKey: ["topic", topic] }),
  });
  const submit = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    if (file !== undefined) importing.mutate(file);
  };
  const choose = (chosen: File | undefined) => {
    setFile(chosen);
    setProgress(undefined);
    importing.reset();
  };
  // A second click would write the same messages again.
  const canStart = file !== undefined && !importing.isPending && !progress?.written;
  return (
    <Dialog title={`Import into ${topic}`} onClose={closeDialog}>
      <form onSubmit={submit}>
        <fieldset className="form" disabled={importing.isPending}>
          <Field label="NDJSON file" hint={'One message per line, such as {"key":"a","value":{"n":1}}'} isWhole>
            {(control) => (
              <input {...control} type="file" className="import-file" onChange={(event) => choose(event.target.files?.[0])} />
            )}
          </Field>
          <Check label="Keep partitions" checked={keeps.partition} onChange={(partition) => setKeeps({ ...keeps, partition })} />
          <Check label="Keep timestamps" checked={keeps.timestamp} onChange={(timestamp) => setKeeps({ ...keeps, timestamp })} />
        </fieldset>
        {keeps.timestamp && (
          <p className="quiet">Messages that are older than the topic's retention can be deleted right away.</p>
        )}
        {progress !== undefined && <Report progress={progress} outcome={importing.data} error={importing.error} />}
        <div className="controls">
          {importing.isPending && (
            <button type="button" className="button" onClick={() => running.current?.abort()}>
              Stop
            </button>
          )}
          <button type="submit" className="button primary" disabled={!canStart}>
            Import messages
          </button>
        </div>
      </form>
    </Dialog>
  );
}

interface ReportProps {
  progress: ImportProgress;
  outcome: "done" | "stopped" | undefined;
  error: Error | null;
}

function Report({ progress: { written, failed, failures, sentLine, settledLine }, outcome, error }: ReportProps) {
  return (
    <>
      <Note tone={failed > 0 ? "warn" : undefined}>
        <b>
          {outcome === "done" && "Import complete: "}
          {outcome === "stopped" && `Stopped after line ${formatCount(settledLine)}: `}
          {formatQuantity(written, "message")} written{failed > 0 && `, ${formatCount(failed)} failed`}
        </b>
        {failures.map(({ line, reason }) => (
          <p key={line}>
            Line {formatCount(line)}: {reason}
          </p>
        ))}
      </Note>
      {error !== null && (
        <ProblemNotice error={error} title="The import did not finish">
          <p>
            {sentLine > settledLine &&
              `Some of lines ${formatCount(settledLine + 1)} to ${formatCount(sentLine)} may have been written. `}
            Nothing was sent from line {formatCount(sentLine + 1)} on.
          </p>
        </ProblemNotice>
      )}
    </>
  );
}
