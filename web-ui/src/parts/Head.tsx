// The head of a page or a section: a title, a one-sentence summary and actions.
import { type ReactNode, useEffect } from "react";

interface HeadProps {
  title: string;
  summary?: ReactNode;
  children?: ReactNode;
}

interface PageHeadProps extends HeadProps {
  /** A link to the list that this page belongs to. */
  parent?: ReactNode;
  /** The parts of the browser tab's title, the most specific first. By default, `title`. */
  documentTitle?: string[];
}

/** Its children are the actions. */
export function PageHead({ title, parent, documentTitle, summary, children }: PageHeadProps) {
  const fullTitle = [...(documentTitle ?? [title]), "Millstream"].join(" · ");
  useEffect(() => {
    document.title = fullTitle;
  }, [fullTitle]);
  return (
    <div className="head">
      <h1>
        {parent} {title}
      </h1>
      <p>{summary}</p>
      {children}
    </div>
  );
}

export function Section({ title, summary, actions, children }: HeadProps & { actions?: ReactNode }) {
  return (
    <section aria-label={title}>
      <div className="head">
        <h2>{title}</h2>
        <p>{summary}</p>
        {actions}
      </div>
      {children}
    </section>
  );
}
