// Disables a button or a link for a user who lacks its right, and names that right.
import { type ReactElement, type ReactNode, useState } from "react";
import { Dialog } from "../parts/Dialog";
import { type Operation, type Resource, resourceText, useRight } from "./identity";

interface NeedsProps {
  right: Operation;
  on: Resource;
  /** Replaces the child's own content in the disabled button. */
  label?: string;
  children: ReactElement<{ className?: string; "aria-label"?: string; children?: ReactNode }>;
}

export function Needs({ right, on, label, children }: NeedsProps) {
  const [isExplained, setExplained] = useState(false);
  if (useRight(right, on)) return children;
  const reason = `This needs the right ${right} on ${resourceText(on)}.`;
  const { className, "aria-label": name, children: content } = children.props;
  return (
    <>
      {/* A phone shows no title, so the button can still be pressed. */}
      <button type="button" className={className} aria-label={name} aria-disabled title={reason} onClick={() => setExplained(true)}>
        {label ?? content}
      </button>
      {isExplained && (
        <Dialog title="Missing right" onClose={() => setExplained(false)}>
          <p>{reason} Ask an administrator to grant it.</p>
        </Dialog>
      )}
    </>
  );
}
