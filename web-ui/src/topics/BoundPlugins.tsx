// Names the plugins that are bound to a topic.
import { useQuery } from "@tanstack/react-query";
import { topicPluginsQuery, useModule } from "../processors/queries";

const ROLES = [
  ["validator", "Validator"],
  ["key_serde", "Key serde"],
  ["value_serde", "Value serde"],
  ["partitioner", "Partitioner"],
] as const;

export function BoundPlugins({ topic }: { topic: string }) {
  const { data } = useQuery(topicPluginsQuery(topic));
  if (data === undefined) return null;
  return (
    <>
      {ROLES.map(([role, label]) => {
        const digest = data[role];
        return (
          digest !== undefined &&
          digest !== null && (
            <span key={role} title={digest} data-role={role}>
              {label}: <ModuleName digest={digest} />.{" "}
            </span>
          )
        );
      })}
    </>
  );
}

function ModuleName({ digest }: { digest: string }) {
  return <code>{useModule(digest)?.name ?? digest.slice(0, 8)}</code>;
}
