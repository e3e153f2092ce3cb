// The buttons that lead to newer and older messages.
import type { ReactNode } from "react";

/** A null action disables the button. */
export type PageButton = [label: string, go: (() => void) | null];

export function PageButtons({ pages, children }: { pages: PageButton[]; children?: ReactNode }) {
  return (
    <nav className="controls message-pages" aria-label="Pages of messages">
      {pages.map(([label, go]) => (
        <button
          key={label}
          type="button"
          className="button"
          disabled={go === null}
          onClick={() => {
            go?.();
            window.scrollTo({ top: 0 });
          }}
        >
          {label}
        </button>
      ))}
      {children}
    </nav>
  );
}
