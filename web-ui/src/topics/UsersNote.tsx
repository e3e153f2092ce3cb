// Names the groups, processors, sources and sinks that a change to a topic affects.
import { useQuery } from "@tanstack/react-query";
import type { Schemas } from "../api/client";
import { formatCount, formatQuantity } from "../format";
import { Loading, Note, ProblemNotice } from "../parts/Notice";
import { usageQuery } from "./queries";

const NAMED_USERS_MAX = 8;

export const ROLE_TEXTS: Record<Schemas["TopicProcessor"]["role"], string> = {
  input: "reads this topic",
  output: "writes its results here",
  lookup: "looks up keys here",
  dead_letter: "writes its dead letters here",
  changelog: "keeps its state here",
};

export const SOURCE_ROLE_TEXT = "writes webhooks here";

export const INCOMPLETE_TEXT = "Some groups could not be checked, because their coordinator did not answer.";

export function useFreshUsage(topic: string) {
  return useQuery({ ...usageQuery(topic), refetchOnMount: "always" });
}

export function UsersNote({ usage }: { usage: ReturnType<typeof useFreshUsage> }) {
  if (usage.isError) return <ProblemNotice error={usage.error} title="Could not check who uses this topic" />;
  if (usage.data === undefined || !usage.isFetchedAfterMount) return <Loading what="its groups and processors" />;
  const { groups, queues, processors, sources, complete } = usage.data;
  const users = [
    ...sources.map((name) => ["Source", name, SOURCE_ROLE_TEXT]),
    ...processors.map(({ name, role, sink }) => [sink ? "Sink" : "Processor", name, ROLE_TEXTS[role]]),
    ...groups.map(({ group, members, lag }) => ["Group", group, `has ${formatQuantity(members, "member")} and ${lagText(lag, "unread")}`]),
    ...queues.map(({ group, lag }) => ["Queue", group, `has ${lagText(lag, "unfinished")}`]),
  ];
  if (users.length === 0 && complete) return <Note>No group or processor uses this topic. Other clients are not tracked.</Note>;
  return (
    <Note tone="warn">
      <ul>
        {users.slice(0, NAMED_USERS_MAX).map(([kind, name, text]) => (
          <li key={`${name} ${text}`}>
            {kind} <b>{name}</b> {text}.
          </li>
        ))}
        {users.length > NAMED_USERS_MAX && <li>The Usage tab lists {formatCount(users.length - NAMED_USERS_MAX)} more.</li>}
        {!complete && <li>{INCOMPLETE_TEXT}</li>}
      </ul>
    </Note>
  );
}

function lagText(lag: number | null, state: string): string {
  return lag === null ? "an unknown lag" : formatQuantity(lag, `${state} message`);
}
