// How an import has ended, and what to do next.
import { Link, useParams } from "@tanstack/react-router";
import { useBootstrap } from "../brokers/queries";
import { formatCount, formatExactBytes, formatQuantity } from "../format";
import { CopyButton, shellWord } from "../parts/Copy";
import { Note } from "../parts/Notice";
import { withCode } from "../parts/Todo";
import { dailyTotals } from "./dailyTotals";
import { FILE_BYTES_MAX, type Found, type Options, type Report } from "./requests";

const LISTED_ERRORS_MAX = 10;

interface ImportedProps {
  topic: string;
  report: Report;
  found: Found;
  options: Options;
  /** Otherwise rows would be late, and totals incomplete. */
  isInOrder: boolean;
}

export function Imported({ topic, report, found, options, isInOrder }: ImportedProps) {
  return (
    <>
      <Note>
        <b>Import complete: {formatQuantity(report.written, "message")} written</b> to <span className="wrap">{topic}</span>.
      </Note>
      <Remarks report={report} />
      <div className="controls">
        <ShowMessages topic={topic} />
        {options.time !== undefined && isInOrder && (
          <Link className="button primary" to="/pipelines/-/new" search={{ topic, ...dailyTotals(topic, found, options) }}>
            Chart daily totals
          </Link>
        )}
      </div>
    </>
  );
}

export function ShowMessages({ topic }: { topic: string }) {
  const isBehindDialog = useParams({ strict: false }).topic === topic;
  if (isBehindDialog) {
    return (
      <button type="button" className="button" onClick={(event) => event.currentTarget.closest("dialog")?.close()}>
        Show messages
      </button>
    );
  }

  return (
    <Link className="button" to="/topics/$topic/messages" params={{ topic }}>
      Show messages
    </Link>
  );
}

/** The warnings and the skipped rows. */
export function Remarks({ report: { skipped, errors, warnings } }: { report: Report }) {
  if (skipped === 0 && warnings.length === 0) return null;

  const listed = errors.slice(0, LISTED_ERRORS_MAX).map(({ line, item, detail }) => `Line ${formatCount(line)}${item ? `, item ${formatCount(item)}` : ""}: ${detail}`);
  if (skipped > listed.length) listed.push(`And ${formatCount(skipped - listed.length)} more.`);

  return (
    <Note tone="warn">
      {skipped > 0 && <b>{formatQuantity(skipped, "bad row is", "bad rows are")} skipped.</b>}
      {[...new Set([...listed, ...warnings])].map((text) => (
        <p key={text} className="wrap">
          {withCode(text)}
        </p>
      ))}
    </Note>
  );
}

export function TooLarge({ topic, fileName }: { topic: string; fileName: string }) {
  const command = `millstream topic load ${shellWord(topic)} ${shellWord(`./${fileName}`)} --bootstrap ${shellWord(useBootstrap())}`;

  return (
    <>
      <Note tone="warn">The browser imports files of up to {formatExactBytes(FILE_BYTES_MAX)}. This command loads any size:</Note>
      <pre>{command}</pre>
      <div className="controls">
        <CopyButton text={command}>Copy the command</CopyButton>
      </div>
    </>
  );
}
