// A modal dialog. The native element traps the focus and closes on Esc.
import { type ReactNode, useEffect, useId, useRef, useState } from "react";
import { Icon } from "./Icon";

interface DialogProps {
  title: string;
  isLarge?: boolean;
  onClose: () => void;
  children: ReactNode;
}

export function Dialog({ title, isLarge = false, onClose, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const heading = useId();
  // The browser restores the focus only when the dialog closes, not when it is removed after a successful action.
  const [opener] = useState(document.activeElement);
  useEffect(
    () => () => {
      if (opener instanceof HTMLElement && document.activeElement === document.body) opener.focus({ preventScroll: true });
    },
    [opener],
  );
  useEffect(() => {
    const dialog = element.current;
    if (dialog === null || dialog.open) return;
    dialog.showModal();
    // Focus the first field instead of the close button.
    dialog.querySelector<HTMLElement>("input, select, textarea")?.focus();
  }, []);
  return (
    <dialog ref={element} className={isLarge ? "large" : undefined} aria-labelledby={heading} onClose={onClose}>
      <div className="title">
        <h2 id={heading}>{title}</h2>
        <button type="button" className="button bare" aria-label="Close" onClick={() => element.current?.close()}>
          <Icon name="close" />
        </button>
      </div>
      {children}
    </dialog>
  );
}

/** The last row of a dialog: Cancel, then the given buttons. */
export function DialogButtons({ children }: { children: ReactNode }) {
  return (
    <div className="controls">
      <button type="button" className="button" onClick={(event) => event.currentTarget.closest("dialog")?.close()}>
        Cancel
      </button>
      {children}
    </div>
  );
}
