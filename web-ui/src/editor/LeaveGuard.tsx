// Asks before a navigation discards an edited text.
import { useBlocker } from "@tanstack/react-router";
import { Dialog, DialogButtons } from "../parts/Dialog";

interface Place {
  pathname: string;
  search: object;
}

const recipeOf = ({ search }: Place) => ("recipe" in search ? search.recipe : undefined);
const topicOf = ({ search }: Place) => ("topic" in search ? search.topic : undefined);

/** Another recipe or topic replaces the text. Another time zone does not. */
function losesText({ current, next }: { current: Place; next: Place }): boolean {
  return current.pathname !== next.pathname || recipeOf(current) !== recipeOf(next) || topicOf(current) !== topicOf(next);
}

export function LeaveGuard({ isChanged }: { isChanged: boolean }) {
  const blocker = useBlocker({ shouldBlockFn: losesText, disabled: !isChanged, withResolver: true });
  if (blocker.status !== "blocked") return null;
  return (
    <Dialog title="Discard your changes?" onClose={blocker.reset}>
      <p>The text has changes that are not applied.</p>
      <DialogButtons>
        <button type="button" className="button danger" onClick={blocker.proceed}>
          Discard changes
        </button>
      </DialogButtons>
    </Dialog>
  );
}
