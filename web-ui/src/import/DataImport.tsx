// Imports a file of plain data. Each change of an option is tried in a dry run, and only what was tried can be written.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useId, useState } from "react";
import { ProblemError } from "../api/problem";
import { formatQuantity } from "../format";
import { Check } from "../parts/Controls";
import { ProblemNotice } from "../parts/Notice";
import { useSettled } from "../parts/settled";
import { fetchTopicSubjects, useRegistry } from "../schemas/queries";
import { Findings, FirstRows } from "./FilePreview";
import { KeyAndTime, ReadingOptions } from "./OptionFields";
import { Imported, Remarks, TooLarge } from "./Outcome";
import { createMissingTopic, fetchPreview, FILE_BYTES_MAX, IMPORT_MUTATION, ingest, newIdempotencyKey } from "./requests";
import type { Options, Preview, Target } from "./requests";

/** These decide which columns there are, so a change clears the choices that name one. */
const NAMING_OPTIONS = ["format", "separator", "encoding", "header", "items"];

export function DataImport({ file, target }: { file: File; target: Target }) {
  const [chosen, setChosen] = useState<Options>({});
  const [types, setTypes] = useState(new Map<string, string>());
  const [wantsSort, setWantsSort] = useState(true);

  const change = (part: Options) => {
    const renamesColumns = NAMING_OPTIONS.some((name) => name in part);
    if (renamesColumns) setTypes(new Map());
    setChosen({ ...chosen, ...part, ...(renamesColumns && { key: undefined, time: undefined }) });
  };

  const schemas = useSchemaFormats(target, chosen);
  const options = { ...schemas.formats, ...chosen, types: Array.from(types, (pair) => pair.join(":")).join(",") };
  const { preview, error, isCurrent, retry } = usePreview(file, { ...target, isReady: target.isReady && schemas.isKnown }, options);
  const isUnsorted = options.time !== undefined && preview?.found.is_sorted === false;
  const writing = useWriting(file, target, { ...options, sort: isUnsorted && wantsSort ? "true" : undefined });

  if (file.size > FILE_BYTES_MAX) return <TooLarge topic={target.topic} fileName={file.name} />;
  if (writing.isSuccess && preview !== undefined) {
    return <Imported topic={target.topic} report={writing.data} found={preview.found} options={options} isInOrder={!isUnsorted || wantsSort} />;
  }

  const isChecking = !isCurrent && error === null && target.isReady;
  return (
    <div data-import={isCurrent ? "current" : "stale"}>
      <fieldset className="stack" disabled={writing.isPending}>
        {preview !== undefined && (
          <>
            <KeyAndTime preview={preview} options={options} onChange={change} />
            {error === null && <Findings found={preview.found} />}
            <FirstRows preview={preview} types={types} onTypes={setTypes} />
            {error === null && <Remarks report={preview.report} />}
          </>
        )}
        {error !== null && (
          <ProblemNotice error={error} title="The file cannot be imported like this">
            {error instanceof ProblemError && error.message.includes("millstream topic alter") && (
              <p>
                You can also set that in the <Link to="/topics/$topic/configs" params={{ topic: target.topic }}>topic's configuration</Link>.
              </p>
            )}
          </ProblemNotice>
        )}
        <div className="file-format">
          {isUnsorted && <Check label="Sort by time, so that no row is late for its window" checked={wantsSort} onChange={setWantsSort} />}
          <Check label="Skip bad rows" checked={options.on_error === "skip"} onChange={(skips) => change({ on_error: skips ? "skip" : undefined })} />
        </div>
        <ReadingOptions options={options} isNeeded={error !== null} onChange={change} />
      </fieldset>
      {writing.isError && (
        <ProblemNotice error={writing.error} title="The import did not finish">
          <p>Either all rows were written or none. If you try again here within ten minutes, none is written twice.</p>
        </ProblemNotice>
      )}
      <div className="controls">
        {error !== null && !isRefusal(error) && (
          <button type="button" className="button" onClick={retry}>
            Check again
          </button>
        )}
        <button type="button" className="button primary" disabled={!isCurrent || writing.isPending} onClick={() => writing.mutate()}>
          {buttonText(isCurrent ? preview : undefined, isChecking, writing.isPending)}
        </button>
      </div>
    </div>
  );
}

function buttonText(preview: Preview | undefined, isChecking: boolean, isWriting: boolean): string {
  if (isWriting) return "Importing…";
  if (isChecking) return "Checking the file…";
  return preview === undefined ? "Import" : `Import ${formatQuantity(preview.found.count, "message")}`;
}

function isRefusal(error: Error): boolean {
  return error instanceof ProblemError && error.problem.status < 500 && error.problem.retryable !== true;
}

/** As in the produce form, the subjects of a topic encode its records unless the user says otherwise. */
function useSchemaFormats({ topic, isReady }: Target, { key }: Options): { formats: Options; isKnown: boolean } {
  const { isServed } = useRegistry();
  const { data: subjects, isLoading } = useQuery({
    queryKey: ["import", "subjects", topic],
    queryFn: ({ signal }) => fetchTopicSubjects(topic, signal),
    enabled: isReady && isServed,
    staleTime: "static",
    gcTime: 0,
  });

  return { formats: { value_format: subjects?.value && "schema", key_format: key && subjects?.key && "schema" }, isKnown: !isLoading };
}

function usePreview(file: File, { topic, isReady }: Target, options: Options) {
  const wanted = JSON.stringify(options);
  const isSettled = useSettled(wanted) === wanted;
  const query = useQuery({
    queryKey: ["import", useId(), topic, wanted],
    queryFn: ({ signal }) => fetchPreview(topic, file, options, signal),
    enabled: isReady && isSettled && file.size <= FILE_BYTES_MAX,
    // Each run uploads the whole file.
    staleTime: "static",
    gcTime: 0,
  });

  // The last preview stays after a refusal, because its controls are the way back.
  const [preview, setPreview] = useState<Preview>();
  if (query.data !== undefined && query.data !== preview) setPreview(query.data);

  return { preview, error: query.error, isCurrent: isReady && query.isSuccess, retry: () => void query.refetch() };
}

function useWriting(file: File, { topic, onWritten }: Target, options: Options) {
  const queries = useQueryClient();
  // The key outlasts a change of options: if an attempt was stored after all, the server refuses a different second one.
  const [idempotencyKey] = useState(newIdempotencyKey);

  return useMutation({
    mutationKey: IMPORT_MUTATION,
    mutationFn: async () => {
      await createMissingTopic(topic);
      return ingest(topic, file, options, idempotencyKey);
    },
    onSuccess: onWritten,
    onSettled: () => void queries.invalidateQueries(),
  });
}
