// The form that produces one message, either a new one or a copy of a stored one.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type FormEvent, useEffect, useRef, useState } from "react";
import { produce } from "../api/produce";
import { Check } from "../parts/Controls";
import { Dialog } from "../parts/Dialog";
import { Field } from "../parts/Field";
import { ProblemNotice, QueryState } from "../parts/Notice";
import { useRegistry } from "../schemas/queries";
import { type Blanks, type Draft, draftOf, type Original, recordOf } from "./draft";
import { PartitionSelect } from "./PartitionSelect";
import { payloadError, PayloadField } from "./PayloadField";
import { recordQuery } from "./queries";
import { useMessagesRoute } from "./route";
import { blanksQuery } from "./schemaQueries";

const HEADERS_HINT = String.raw`One per line, such as trace: 7. A value can also be (null), /w== (base64) or "two\nlines" (escaped).`;

export function ProduceDialog({ partitionCount }: { partitionCount: number }) {
  const { topic, closeDialog } = useMessagesRoute();
  const blanks = useQuery({ ...blanksQuery(topic), enabled: useRegistry().isServed, retry: false });
  // The dialog focuses its first field when it opens, so it waits for the form.
  if (blanks.isLoading) return null;
  return (
    <Dialog title={`Produce to ${topic}`} onClose={closeDialog}>
      {blanks.isError && <ProblemNotice error={blanks.error} title="Could not load the topic's schemas. The message is written without one." />}
      <ProduceForm partitionCount={partitionCount} blanks={blanks.data} />
    </Dialog>
  );
}

export function ProduceAgainDialog({ id, partitionCount }: { id: string; partitionCount: number }) {
  const { topic, search, format, closeDialog } = useMessagesRoute();
  const decoded = useQuery(recordQuery(topic, id, format, search.isolation_level));
  const stored = useQuery(recordQuery(topic, id, "base64", search.isolation_level));
  return (
    <Dialog title="Produce again" onClose={closeDialog}>
      <p>A key, value or header that you do not edit keeps its exact bytes.</p>
      {decoded.data === undefined || stored.data === undefined ? (
        <QueryState query={decoded.data === undefined ? decoded : stored} what="the message" />
      ) : (
        <ProduceForm partitionCount={partitionCount} original={{ decoded: decoded.data.row, stored: stored.data.row }} />
      )}
    </Dialog>
  );
}

function ProduceForm({ partitionCount, original, blanks }: { partitionCount: number; original?: Original; blanks?: Blanks }) {
  const { topic } = useMessagesRoute();
  const queries = useQueryClient();
  const element = useRef<HTMLFormElement>(null);
  const [target, setTarget] = useState(topic);
  const [draft, setDraft] = useState(() => draftOf(original, blanks));
  // The partitions of this topic mean nothing in another.
  const partition = target === topic ? draft.partition : undefined;

  const writing = useMutation({
    mutationFn: async (to: string) => produce(to, recordOf({ ...draft, partition }, original)),
    onSuccess: (_, to) => void queries.invalidateQueries({ queryKey: ["topic", to] }),
  });
  // The form of a schema can be long, and the refused field far above the button.
  useEffect(() => {
    if (writing.error !== null) element.current?.querySelector<HTMLElement>("[aria-invalid]")?.focus();
  }, [writing.error]);
  const edit = (change: Partial<Draft>) => {
    if (writing.isError) writing.reset();
    setDraft({ ...draft, ...change });
  };
  const submit = (event: FormEvent) => {
    event.preventDefault();
    writing.mutate(target);
  };
  const isValid = payloadError(draft.key) === null && payloadError(draft.value) === null;
  return (
    <form ref={element} onSubmit={submit}>
      <div className="form">
        <PayloadField part="key" error={writing.error} payload={draft.key} onChange={(key) => edit({ key })} />
        <PayloadField part="value" error={writing.error} payload={draft.value} onChange={(value) => edit({ value })} />
        <Field label="Headers" hint={HEADERS_HINT} isWhole>
          {(control) => (
            <textarea {...control} rows={3} value={draft.headers} onChange={(event) => edit({ headers: event.target.value })} />
          )}
        </Field>
        {original !== undefined && (
          <Field label="Topic">
            {(control) => (
              <input {...control} required value={target} onChange={(event) => setTarget(event.target.value.trim())} />
            )}
          </Field>
        )}
        <Field label="Partition">
          {({ id }) => (
            <PartitionSelect
              id={id}
              count={target === topic ? partitionCount : 0}
              none="Automatic (by key)"
              value={partition}
              onChange={(chosen) => edit({ partition: chosen })}
            />
          )}
        </Field>
        {original !== undefined && (
          <Check
            label="Keep the timestamp"
            checked={draft.keepsTimestamp}
            onChange={(keepsTimestamp) => edit({ keepsTimestamp })}
          />
        )}
      </div>
      {writing.isError && <ProblemNotice error={writing.error} title="Could not write the message" />}
      <div className="controls">
        <span role="status">{writing.isSuccess && <WrittenLink topic={writing.variables} {...writing.data} />}</span>
        <button type="submit" className="button primary" disabled={writing.isPending || !isValid}>
          Write message
        </button>
      </div>
    </form>
  );
}

function WrittenLink({ topic, partition, offset }: { topic: string; partition: number; offset: number }) {
  return (
    <Link to="/topics/$topic/messages" params={{ topic }} search={{ open: `${partition}:${offset}` }}>
      Written to partition {partition} at offset {offset}
    </Link>
  );
}
