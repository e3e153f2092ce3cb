// The form that produces one message. JSON is sent exactly as typed.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";
import { type NewRecord, produce } from "../api/records";
import { jsonError } from "../json/text";
import { Dialog } from "../parts/Dialog";
import { Field } from "../parts/Field";
import { ProblemNotice } from "../parts/Notice";

type Format = NewRecord["keyFormat"];

/** Parses `name: value` lines. Throws on an invalid line. */
export function readHeaders(text: string): { name: string; value: string }[] {
  const lines = text.split("\n").filter((line) => line.trim() !== "");
  return lines.map((line) => {
    const colon = line.indexOf(":");
    if (colon < 1) throw new Error(`invalid header “${line}”: expected name: value`);
    return { name: line.slice(0, colon).trim(), value: line.slice(colon + 1).trim() };
  });
}

function FormatChoice({ label, value, onChange }: { label: string; value: Format; onChange: (value: Format) => void }) {
  return (
    <select aria-label={label} value={value} onChange={(event) => onChange(event.target.value as Format)}>
      <option value="json">JSON</option>
      <option value="text">text</option>
      <option value="base64">base64</option>
    </select>
  );
}

export function ProduceForm({
  topic,
  partitions,
  onClose,
}: {
  topic: string;
  partitions: number[];
  onClose: () => void;
}) {
  const [key, setKey] = useState("");
  const [hasKey, setHasKey] = useState(true);
  const [keyFormat, setKeyFormat] = useState<Format>("text");
  const [value, setValue] = useState("");
  const [valueFormat, setValueFormat] = useState<Format>("json");
  const [isTombstone, setTombstone] = useState(false);
  const [headers, setHeaders] = useState("");
  const [partition, setPartition] = useState("");
  const queries = useQueryClient();
  const keyError = hasKey && keyFormat === "json" && key !== "" ? jsonError(key) : null;
  const valueError = !isTombstone && valueFormat === "json" && value !== "" ? jsonError(value) : null;

  const writing = useMutation({
    mutationFn: async () =>
      produce(topic, {
        partition: partition === "" ? undefined : Number(partition),
        keyFormat,
        key: hasKey ? key : null,
        valueFormat,
        value: isTombstone ? null : value,
        headers: readHeaders(headers),
      }),
    onSuccess: () => queries.invalidateQueries({ queryKey: ["topic", topic] }),
  });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    writing.mutate();
  };
  // Empty text is not valid JSON.
  const lacksJson =
    (hasKey && keyFormat === "json" && key.trim() === "") || (!isTombstone && valueFormat === "json" && value.trim() === "");
  return (
    <Dialog title={`Produce to ${topic}`} onClose={onClose}>
      <form onSubmit={submit}>
        <div className="row center">
          <label className="check">
            <input type="checkbox" checked={hasKey} onChange={(event) => setHasKey(event.target.checked)} />
            Include a key
          </label>
          <FormatChoice label="Key format" value={keyFormat} onChange={setKeyFormat} />
          <Field label="Partition">
            {(control) => (
              <select {...control} value={partition} onChange={(event) => setPartition(event.target.value)}>
                <option value="">Automatic (by key)</option>
                {partitions.map((number) => (
                  <option key={number}>{number}</option>
                ))}
              </select>
            )}
          </Field>
        </div>
        {hasKey && (
          <Field label="Key" error={keyError}>
            {(control) => (
              <textarea {...control} rows={1} value={key} onChange={(event) => setKey(event.target.value)} />
            )}
          </Field>
        )}
        <div className="row center">
          <label className="check">
            <input type="checkbox" checked={isTombstone} onChange={(event) => setTombstone(event.target.checked)} />
            Tombstone (null value)
          </label>
          {!isTombstone && <FormatChoice label="Value format" value={valueFormat} onChange={setValueFormat} />}
        </div>
        {!isTombstone && (
          <Field label="Value" error={valueError} hint="JSON is sent exactly as typed">
            {(control) => (
              <textarea {...control} rows={6} value={value} onChange={(event) => setValue(event.target.value)} />
            )}
          </Field>
        )}
        <Field label="Headers" hint="One per line, for example trace: 7">
          {(control) => (
            <textarea {...control} rows={2} value={headers} onChange={(event) => setHeaders(event.target.value)} />
          )}
        </Field>
        {writing.isError && <ProblemNotice error={writing.error} title="Could not write the message" />}
        <div className="row center">
          <button
            type="submit"
            className="primary"
            disabled={writing.isPending || lacksJson || keyError !== null || valueError !== null}
          >
            Write message
          </button>
          <span role="status">
            {writing.isSuccess && `Written to partition ${writing.data.partition} at offset ${writing.data.offset}`}
          </span>
        </div>
      </form>
    </Dialog>
  );
}
