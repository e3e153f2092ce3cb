// A warning about a pipeline's text, in a preview or a plan.
import { Note } from "../parts/Notice";
import { withCode } from "../parts/Todo";

/** The server words its warnings for the command line too. */
const CLOSE_COMMAND = /`millstream pipeline close-windows [\w-]+`/;

export function Warning({ text }: { text: string }) {
  return (
    <Note tone="warn">
      <span className="wrap">{withCode(text.replace(CLOSE_COMMAND, "“Close windows” on the pipeline's page"))}</span>
    </Note>
  );
}
