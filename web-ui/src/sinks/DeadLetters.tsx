// The link to a sink's dead letters, and the dialog that redrives them.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { Note, ProblemNotice, QueryState } from "../parts/Notice";
import { progressText, Readers } from "../processors/RedriveNotes";
import { usageQuery } from "../topics/queries";
import { redrive, type Status } from "./requests";

const REJECTED_AGAIN = "this version rejected a redriven record again. Correct the receiver, then pause and resume the sink.";

export function DeadLetters({ status }: { status: Status }) {
  const [isOpen, setOpen] = useState(false);

  const summary = (
    <>
      Rejected and skipped records go to <TopicLink topic={status.dead_letter_topic} />.
    </>
  );
  // With `upsert`, an old record would replace a newer row.
  const opener = status.rejected > 0 && !status.postgres?.upsert.length && (
    <Needs right="Alter" on={ofProcessor(status.name)}>
      <button type="button" className="button" onClick={() => setOpen(true)}>
        Redrive
      </button>
    </Needs>
  );

  return (
    <Section title="Dead letters" summary={summary} actions={opener}>
      {isOpen && <RedriveDialog status={status} onClose={() => setOpen(false)} />}
    </Section>
  );
}

/** Each press sends one batch, so a receiver that still rejects the records causes no endless loop. */
function RedriveDialog({ status: { name, from }, onClose }: { status: Status; onClose: () => void }) {
  const usage = useQuery({ ...usageQuery(from), refetchOnMount: "always" });
  const queries = useQueryClient();
  const sending = useMutation({ mutationFn: () => redrive(name), onSettled: () => queries.invalidateQueries() });

  return (
    <Dialog title="Redrive dead letters" onClose={onClose}>
      <p>
        This copies the dead letters to the end of <b className="wrap">{from}</b>, and this sink sends them again. Other sinks and
        pipelines ignore the copies.
      </p>
      <QueryState query={usage} what="the topic's consumer groups" />
      {usage.data !== undefined && <Readers usage={usage.data} />}
      {sending.isSuccess && <Note>{progressText(sending.data, REJECTED_AGAIN)}</Note>}
      {sending.isError && <ProblemNotice error={sending.error} title="Could not redrive the dead letters" />}
      {sending.data?.remaining === 0 ? (
        <form method="dialog" className="controls">
          <button type="submit" className="button primary">
            Done
          </button>
        </form>
      ) : (
        <DialogButtons>
          <button type="button" className="button primary" disabled={sending.isPending || !usage.isFetchedAfterMount} onClick={() => sending.mutate()}>
            {sending.isSuccess ? "Redrive more" : "Redrive dead letters"}
          </button>
        </DialogButtons>
      )}
    </Dialog>
  );
}
