// Produces the messages of an NDJSON file.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useEffect, useRef, useState } from "react";
import { produceLines } from "../api/produce";
import { formatCount, formatQuantity } from "../format";
import { Check } from "../parts/Controls";
import { Note, ProblemNotice } from "../parts/Notice";
import { importFile, type ImportProgress } from "./messageLines";
import { ShowMessages } from "./Outcome";
import { createMissingTopic, IMPORT_MUTATION, type Target } from "./requests";

/** The members of a line that are written as they are. The server chooses the others. */
export type Keeps = Record<"partition" | "timestamp", boolean>;

export interface KeepsProps {
  keeps: Keeps;
  setKeeps: (keeps: Keeps) => void;
}

export function MessagesImport({ file, target: { topic, isReady, onWritten }, keeps, setKeeps }: KeepsProps & { file: File; target: Target }) {
  const queries = useQueryClient();
  const [progress, setProgress] = useState<ImportProgress>();
  const running = useRef<AbortController>(null);
  useEffect(() => () => running.current?.abort(), []);

  const importing = useMutation({
    mutationKey: IMPORT_MUTATION,
    mutationFn: async () => {
      running.current = new AbortController();

      // A new topic has only one partition.
      const kept = (await createMissingTopic(topic)) ? { ...keeps, partition: false } : keeps;
      setKeeps(kept);

      const omitted = Object.entries(kept).flatMap(([member, isKept]) => (isKept ? [] : [member]));
      return importFile(file, {
        omitted,
        send: (lines) => produceLines(topic, lines),
        onProgress: (reached) => {
          setProgress(reached);
          if (reached.written > 0) onWritten();
        },
        signal: running.current.signal,
      });
    },
    onSettled: () => void queries.invalidateQueries({ queryKey: ["topic", topic] }),
  });
  const submit = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    importing.mutate();
  };

  // A second click would write the same messages again.
  const canStart = isReady && !importing.isPending && !progress?.written;
  return (
    <form className="stack" onSubmit={submit}>
      <fieldset className="file-format" disabled={importing.isPending}>
        <Check label="Keep partitions" checked={keeps.partition} onChange={(partition) => setKeeps({ ...keeps, partition })} />
        <Check label="Keep timestamps" checked={keeps.timestamp} onChange={(timestamp) => setKeeps({ ...keeps, timestamp })} />
      </fieldset>
      {keeps.timestamp && <p className="quiet">Messages that are older than the topic's retention can be deleted right away.</p>}
      {progress !== undefined && <Report progress={progress} outcome={importing.data} error={importing.error} />}
      {progress === undefined && importing.isError && <ProblemNotice error={importing.error} title="The import did not start" />}
      <div className="controls">
        {importing.isPending && (
          <button type="button" className="button" onClick={() => running.current?.abort()}>
            Stop
          </button>
        )}
        {importing.isSuccess && <ShowMessages topic={topic} />}
        <button type="submit" className="button primary" disabled={!canStart}>
          Import messages
        </button>
      </div>
    </form>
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
