// The faults and warnings of a processor, or of a pipeline's processors.
import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import type { Schemas } from "../api/client";
import { Note } from "../parts/Notice";
import { withCode } from "../parts/Todo";
import { isStalling } from "./describe";
import { Reason } from "./Reason";

type Fault = Schemas["ProcessorFault"] & { processor?: string | null };

const idOf = ({ code, processor }: Fault) => `${code} ${processor}`;

interface FaultNotesProps {
  faults: Fault[];
  warnings: Fault[];
  /** Buttons that end a fault or a warning, by its code. */
  remedies?: Record<string, ReactNode>;
}

export function FaultNotes({ faults, warnings, remedies }: FaultNotesProps) {
  return (
    <>
      {faults.map((fault) => (
        <Note key={idOf(fault)} tone={isStalling(fault) ? "bad" : "warn"} role="alert" action={remedies?.[fault.code] ?? actionOf(fault, "button")}>
          <b data-fault={fault.code}>{fault.title}:</b>{" "}
          <span className="wrap">
            <Reason text={fault.detail} />
          </span>
          <p className="wrap">{withCode(fault.remedy)}</p>
        </Note>
      ))}
      {warnings.length > 0 && (
        <Note tone="warn" action={warnings.map(({ code }) => remedies?.[code]).find(Boolean)}>
          <div className="warnings wrap">
            {warnings.map((warning) => (
              <details key={idOf(warning)}>
                <summary>
                  <b data-warning={warning.code}>{warning.title}:</b> {withCode(warning.detail)}
                </summary>
                <p>
                  {withCode(warning.remedy)} {actionOf(warning)}
                </p>
              </details>
            ))}
          </div>
        </Note>
      )}
    </>
  );
}

function actionOf({ processor }: Fault, className?: string) {
  if (!processor) return null;
  return (
    <Link className={className} to="/processors/$processor" params={{ processor }} title={processor}>
      Open processor
    </Link>
  );
}
