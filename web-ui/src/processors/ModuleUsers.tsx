// Links to the processors and topics that use a module.
import { Link } from "@tanstack/react-router";
import { NameList } from "../parts/Links";
import type { Module } from "./queries";

export function ModuleUsers({ module }: { module: Module }) {
  const { processors, topics } = module.used_by;
  if (processors.length + topics.length === 0) return <span className="quiet">nothing</span>;
  return (
    <span className="module-users wrap">
      <NameList names={processors}>
        {(processor) => (
          <Link to="/processors/$processor" params={{ processor }}>
            {processor}
          </Link>
        )}
      </NameList>{" "}
      <NameList names={topics}>
        {(topic) => (
          <Link to="/topics/$topic/plugins" params={{ topic }}>
            topic {topic}
          </Link>
        )}
      </NameList>
    </span>
  );
}
