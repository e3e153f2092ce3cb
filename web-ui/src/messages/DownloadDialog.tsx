// Downloads all selected messages. The server streams the file, so its size does not matter to the page.
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { exportUrl, type FileFormat } from "../api/search";
import { Check, Choice } from "../parts/Controls";
import { CopyButton, shellWord } from "../parts/Copy";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { Field } from "../parts/Field";
import { useZone } from "../parts/zone";
import { type Millis, parseMillis, ZONE_NAMES } from "../time";
import { topicQuery } from "../topics/queries";
import { HeldBack } from "./HeldBack";
import { logsOf } from "./paging";
import { useMessagesRoute } from "./route";
import { isFiltered, periodStart, startOf } from "./search";
import { parseTypedTime, TIME_HINT, typedTime } from "./typedTime";

const FILE_FORMATS = [
  ["ndjson", "NDJSON"],
  ["csv", "CSV"],
  ["json", "JSON array"],
] as const;
const CONTENTS = [
  ["records", "Whole messages"],
  ["values", "Plain values"],
] as const;
const ADDITIONS = ["key", "time", "window"];

type Content = (typeof CONTENTS)[number][0];

const FILE_HINTS: Record<Content, Record<FileFormat, string>> = {
  records: { ndjson: "One message per line. Import reads it.", csv: "For spreadsheets, with the table's columns.", json: "One item per message." },
  values: { ndjson: "One value per line.", csv: "For spreadsheets, with a column per field.", json: "One item per value." },
};

/** `fields` are the JSON fields that the table shows. */
export function DownloadDialog({ fields }: { fields: string[] }) {
  const { topic, search, format, usualFormat, closeDialog } = useMessagesRoute();
  const { text, filter, partition, isolation_level } = search;
  const { data: detail } = useQuery(topicQuery(topic));
  const [zone] = useZone();
  const [file, setFile] = useState<FileFormat>("ndjson");
  const [content, setContent] = useState<Content>("records");
  const [added, setAdded] = useState<Record<string, boolean>>({});
  const [isLatest, setLatest] = useState(false);
  const [isRaw, setRaw] = useState(format === "base64");
  const [skipsErrors, setSkipsErrors] = useState(false);
  const [until, setUntil] = useState("");
  const [since, setSince] = useState(() => {
    const [start, argument] = startOf(search.from);
    const millis = (start === "time" ? parseMillis(argument) : null) ?? periodStart(search.within);
    return millis === undefined ? "" : typedTime(millis, zone);
  });
  const period = { since: parseTypedTime(since, zone), until: parseTypedTime(until, zone) };
  const sinceError = since !== "" && period.since === undefined ? TIME_HINT : null;
  const untilError = until !== "" && period.until === undefined ? TIME_HINT : orderError(period);
  const decoded = format === "base64" ? usualFormat : format;

  const isPlain = content === "values";
  const shape = isPlain
    ? { values: isPlain, with: ADDITIONS.filter((name) => added[name]).join(",") }
    : { columns: file === "csv" ? fields.join(",") : undefined };
  const url = exportUrl(
    { topic, text, filter, partition, isolation_level, ...period, order: "oldest", format: isRaw && !isPlain ? "base64" : decoded },
    { format: file, ...shape, latest: isLatest || undefined, skip_errors: skipsErrors || undefined },
  );

  return (
    <Dialog title="Download messages" onClose={closeDialog}>
      <p>
        The file has all {isFiltered(search) && "matching "}messages of{" "}
        {partition === undefined ? "the topic" : `partition ${partition}`} in the time range below, oldest first. Those of open and
        aborted transactions are {isolation_level === undefined ? "left out" : "included"}.
      </p>
      {detail !== undefined && <HeldBack partitions={logsOf(detail, search).heldBack} />}
      <div className="form">
        <div className="whole file-format">
          <Choice label="Content" value={content} options={CONTENTS} onChange={setContent} />
        </div>
        <div className="whole file-format">
          <Choice label="File format" value={file} options={FILE_FORMATS} onChange={setFile} />
          <span className="quiet">{FILE_HINTS[content][file]}</span>
        </div>
        <Field label={`From (${ZONE_NAMES[zone]})`} hint="If empty, from the earliest message" error={sinceError}>
          {(control) => (
            <input {...control} placeholder="YYYY-MM-DD hh:mm" value={since} onChange={(event) => setSince(event.target.value)} />
          )}
        </Field>
        <Field label={`Before (${ZONE_NAMES[zone]})`} hint="If empty, up to the latest message" error={untilError}>
          {(control) => (
            <input {...control} placeholder="YYYY-MM-DD hh:mm" value={until} onChange={(event) => setUntil(event.target.value)} />
          )}
        </Field>
        <div className="whole file-format">
          {isPlain ? (
            ADDITIONS.map((name) => (
              <Check key={name} label={`Add the ${name}`} checked={added[name] ?? false} onChange={(isAdded) => setAdded({ ...added, [name]: isAdded })} />
            ))
          ) : (
            <Check label="Keys and values as stored bytes, in base64" checked={isRaw} onChange={setRaw} />
          )}
          <Check label="Only the last message of each key and window" checked={isLatest} onChange={setLatest} />
        </div>
        {isFiltered(search) && (
          <div className="whole">
            <Check label="Leave out messages that the filter fails on" checked={skipsErrors} onChange={setSkipsErrors} />
            <p className="quiet">Otherwise the download fails at such a message, unless it only lacks a field.</p>
          </div>
        )}
      </div>
      <DialogButtons>
        {sinceError === null && untilError === null && (
          <>
            <CopyButton text={`curl --fail -o ${shellWord(`${topic}.${file}`)} ${shellWord(url)}`}>Copy as curl</CopyButton>
            <a className="button primary" href={url} download onClick={(event) => event.currentTarget.closest("dialog")?.close()}>
              Download
            </a>
          </>
        )}
      </DialogButtons>
    </Dialog>
  );
}

function orderError({ since, until }: { since?: Millis; until?: Millis }): string | null {
  return since !== undefined && until !== undefined && until <= since ? "Enter a time after the start" : null;
}
