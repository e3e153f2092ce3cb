// The faults and warnings of a processor, or of a pipeline's processors.
import { Link } from "@tanstack/react-router";
import type { Schemas } from "../api/client";
import { Note } from "../parts/Notice";
import { withCode } from "../parts/Todo";
import { isStalling } from "./describe";
import { Reason } from "./Reason";

type Fault = Schemas["ProcessorFault"] & { processor?: string | null };

const idOf = ({ code, processor }: Fault) => `${code} ${processor}`;

export function FaultNotes({ faults, warnings }: { faults: Fault[]; warnings: Fault[] }) {
  return (
    <>
      {faults.map((fault) => (
        <Note key={idOf(fault)} tone={isStalling(fault) ? "bad" : "warn"} role="alert" action={actionOf(fault)}>
          <b data-fault={fault.code}>{fault.title}:</b>{" "}
          <span className="wrap">
            <Reason text={fault.detail} />
          </span>
          <p className="wrap">{withCode(fault.remedy)}</p>
        </Note>
      ))}
      {warnings.map((warning) => (
        <Note key={idOf(warning)} tone="warn" action={actionOf(warning)}>
          <b data-warning={warning.code}>{warning.title}:</b> <span className="wrap">{withCode(warning.detail)}</span>
          <details className="wrap">
            <summary>What to do</summary>
            <p>{withCode(warning.remedy)}</p>
          </details>
        </Note>
      ))}
    </>
  );
}

function actionOf({ processor }: Fault) {
  if (!processor) return null;
  return (
    <Link className="button" to="/processors/$processor" params={{ processor }} title={processor}>
      Open processor
    </Link>
  );
}
