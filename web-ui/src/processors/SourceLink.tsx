// The link to an input record of a processor. A pipeline deletes the records of a repartition topic once it has read them.
import type { Schemas } from "../api/client";
import { MessageLink } from "../parts/Links";
import { useProcessor } from "./current";

export function SourceLink({ at }: { at: Schemas["SourceRow"] }) {
  const { pipeline } = useProcessor();
  const isDeleted = pipeline !== undefined && at.topic.endsWith(".repartition");
  return isDeleted ? <span className="quiet">not kept</span> : <MessageLink at={at} />;
}
