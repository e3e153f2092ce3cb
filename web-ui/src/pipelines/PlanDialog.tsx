// Shows what applying a text would do, and applies it. Losing state takes a typed confirmation.
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { formatQuantity } from "../format";
import { Dialog, DialogButtons } from "../parts/Dialog";
import { Note, ProblemNotice } from "../parts/Notice";
import { withCode } from "../parts/Todo";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { control, type Draft, type Plan, putPipeline } from "./requests";
import { Warning } from "./Warning";

const FAILURE = "Could not apply the pipeline";

interface PlanDialogProps {
  draft: Draft;
  plan: Plan;
  isNew: boolean;
  onClose: () => void;
}

export function PlanDialog({ draft, plan, isNew, onClose }: PlanDialogProps) {
  const { name } = draft;
  const queries = useQueryClient();
  const navigate = useNavigate();
  const [wantsReplay, setWantsReplay] = useState(false);
  const [hasPaused, setHasPaused] = useState(false);

  // The pause keeps the new text from running on the old state. The replay ends it.
  const applyAndReplay = async () => {
    if (!hasPaused) await control(name, "pause");
    setHasPaused(true);

    await putPipeline(draft, { replay: false });
    return control(name, "replay");
  };

  const applying = useMutation({
    // Without `replay`, the server refuses a change that has come to need one since the plan.
    mutationFn: () => (wantsReplay ? applyAndReplay() : putPipeline(draft, { replay: plan.needs_replay })),
    onSuccess: () => queries.invalidateQueries({ refetchType: "none" }),
  });
  // This callback ends with the dialog, so a late answer does not take away a text that is being edited again.
  const apply = () =>
    applying.mutate(undefined, {
      onSuccess: () => void navigate({ to: "/pipelines/$pipeline", params: { pipeline: name }, ignoreBlocker: true }),
    });
  const isBusy = applying.isPending || applying.isSuccess;
  if (isNew && plan.action !== "create") {
    return (
      <Dialog title="The name is taken" onClose={onClose}>
        <p>
          A pipeline named <b className="wrap">{name}</b> exists already. Choose another name, or edit that pipeline.
        </p>
        <form method="dialog" className="controls">
          <button type="submit" className="button primary">
            Back to the text
          </button>
        </form>
      </Dialog>
    );
  }
  if (plan.needs_replay || plan.loses_state.length > 0) {
    return (
      <TypedConfirmation
        title="Apply and lose state"
        name={name}
        action={plan.needs_replay ? "Apply and replay" : "Apply"}
        failure={FAILURE}
        error={applying.error}
        isPending={isBusy}
        details={<Details plan={plan} />}
        onConfirm={apply}
        onClose={onClose}
      >
        This change cannot keep the state.
        {plan.needs_replay && " Every step starts empty, and the input is read again. The new results follow the earlier ones."}
      </TypedConfirmation>
    );
  }
  if (wantsReplay) {
    return (
      <TypedConfirmation
        title="Apply and replay"
        name={name}
        action="Apply and replay"
        failure="Could not apply and replay the pipeline"
        error={applying.error}
        isPending={isBusy}
        details={applying.isError && hasPaused && <Note tone="warn">The pipeline has been paused, and may have the new text. Try again to finish.</Note>}
        onConfirm={apply}
        onClose={onClose}
      >
        This discards the state of every step and begins again at the pipeline's <code>start</code>, even if it is paused. Input that has been
        deleted is missing from the new results, and <code>start: latest</code> skips all that is there now. Earlier results are kept, and the
        new ones follow them, so consumers get both. A pipeline with a <code>table</code> first deletes its earlier rows.
      </TypedConfirmation>
    );
  }
  return (
    <Dialog title="Plan" onClose={onClose}>
      <p>{summaryOf(plan)}</p>
      <Details plan={plan} />
      {applying.isError && <ProblemNotice error={applying.error} title={FAILURE} />}
      <DialogButtons>
        {plan.action === "update" && (
          <button type="button" className="button" disabled={isBusy} onClick={() => setWantsReplay(true)}>
            Apply and replay
          </button>
        )}
        <button type="button" className="button primary" disabled={isBusy} onClick={apply}>
          Apply
        </button>
      </DialogButtons>
    </Dialog>
  );
}

function summaryOf({ action }: Plan): string {
  if (action === "create") return "This creates the pipeline and starts it.";
  return action === "none" ? "Nothing changes in how the pipeline runs." : "This changes the pipeline. Its state and positions are kept.";
}

function Details({ plan: { action, changes, loses_state: losses, create_topics: topics, warnings } }: { plan: Plan }) {
  const created = topics.map(
    ({ name, partitions, internal }) => `\`${name}\` with ${formatQuantity(partitions, "partition")}${internal ? " (internal)" : ""}`,
  );
  return (
    <div className="plan" data-plan={action}>
      <List title="State that is lost" items={losses} />
      <List title="Changes" items={changes} />
      <List title="New topics" items={created} />
      {[...new Set(warnings)].map((warning) => (
        <Warning key={warning} text={warning} />
      ))}
    </div>
  );
}

function List({ title, items }: { title: string; items: string[] }) {
  if (items.length === 0) return null;
  return (
    <>
      <h3>{title}</h3>
      <ul>
        {[...new Set(items)].map((item) => (
          <li key={item}>{withCode(item)}</li>
        ))}
      </ul>
    </>
  );
}
