// A modal dialog. The native element traps the focus and closes on Esc.
import { type ReactNode, useEffect, useId, useRef } from "react";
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
      {/* Closing the element, unlike removing it, returns the focus to the button that opened it. */}
      <button type="button" className="button" onClick={(event) => event.currentTarget.closest("dialog")?.close()}>
        Cancel
      </button>
      {children}
    </div>
  );
}
