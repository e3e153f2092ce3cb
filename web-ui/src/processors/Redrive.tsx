// The button and dialog that send a processor's dead letters through it again.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import type { Schemas } from "../api/client";
import { formatQuantity } from "../format";
import { Check } from "../parts/Controls";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { Note, ProblemNotice, QueryState } from "../parts/Notice";
import { withCode } from "../parts/Todo";
import { usageQuery } from "../topics/queries";
import { useProcessor } from "./current";
import { redrive } from "./queries";
import { progressText, Readers } from "./RedriveNotes";

type Rejections = Schemas["Rejections"];
type Progress = Schemas["Redriven"];

const REJECTED_AGAIN = "this version rejected a redriven record again. Edit the processor, or its pipeline, first.";

export function Redrive({ rejections }: { rejections: Rejections }) {
  const changelog = ofProcessor(useProcessor().name);
  const [isOpen, setOpen] = useState(false);
  const { name, input, pipeline } = useProcessor();
  if (pipeline !== undefined && input === `${name}.repartition`) {
    return rejections.pending > 0 && <span className="quiet">To process them again, correct the pipeline and replay it.</span>;
  }
  return (
    <>
      {(rejections.pending > 0 || isOpen) && (
        <Needs right="Alter" on={changelog}>
          <button type="button" className="button" onClick={() => setOpen(true)}>
            Redrive
          </button>
        </Needs>
      )}
      {isOpen && <RedriveDialog rejections={rejections} onClose={() => setOpen(false)} />}
    </>
  );
}

function RedriveDialog({ rejections, onClose }: { rejections: Rejections; onClose: () => void }) {
  const { pending, latest, redrive_warning: warning } = rejections;
  const { name, input, version, join, pipeline } = useProcessor();
  const [skipsRightSide, setSkipsRightSide] = useState(false);
  const { sending, progress } = useRedrive(name, skipsRightSide);
  const usage = useQuery({ ...usageQuery(input), refetchOnMount: "always" });
  return (
    <Dialog title="Redrive dead letters" onClose={onClose}>
      <p>
        This copies the rejected records to the end of <b className="wrap">{input}</b>, where version {version} of this processor
        reads them. Other processors ignore the copies.
      </p>
      {sending.isIdle && warning !== undefined && <Note tone="warn">{withCode(warning)}</Note>}
      {sending.isIdle && latest.some((letter) => letter.version === version) && (
        <Note tone="warn">
          Records that version {version} rejected will probably be rejected again. Edit the {pipeline ? "pipeline" : "processor"} first.
        </Note>
      )}
      {join !== undefined && (
        <Check label={`Pass over the records of ${join.with}`} checked={skipsRightSide} onChange={setSkipsRightSide} />
      )}
      <QueryState query={usage} what="the topic's consumer groups" />
      {usage.data !== undefined && <Readers usage={usage.data} />}
      {progress !== null && <Note>{progressText(progress, REJECTED_AGAIN)}</Note>}
      {sending.isError && <ProblemNotice error={sending.error} title="Could not redrive the dead letters" />}
      {sending.isSuccess ? (
        <form method="dialog" className="controls">
          <button type="submit" className="button primary">
            Done
          </button>
        </form>
      ) : (
        <DialogButtons>
          <button
            type="button"
            className="button primary"
            disabled={sending.isPending || !usage.isFetchedAfterMount}
            onClick={() => sending.mutate(pending)}
          >
            Redrive {formatQuantity(pending, "dead letter")}
          </button>
        </DialogButtons>
      )}
    </Dialog>
  );
}

/** Redrives the confirmed number of dead letters in batches. Closing the dialog stops after the current batch. */
function useRedrive(name: string, skipsRightSide: boolean) {
  const queries = useQueryClient();
  const [progress, setProgress] = useState<Progress | null>(null);
  const isOpen = useRef(false);
  useEffect(() => {
    isOpen.current = true;
    return () => {
      isOpen.current = false;
    };
  }, []);
  const sending = useMutation({
    mutationFn: async (count: number) => {
      let [sent, skipped] = [0, 0];
      while (isOpen.current && sent + skipped < count) {
        const batch = await redrive(name, count - sent - skipped, skipsRightSide);
        sent += batch.sent;
        skipped += batch.skipped;
        setProgress({ ...batch, sent, skipped });
        if (batch.remaining === 0 || batch.sent + batch.skipped === 0) return;
      }
    },
    onSettled: () => queries.invalidateQueries(),
  });
  return { sending, progress };
}
