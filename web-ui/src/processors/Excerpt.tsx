// The beginning of a record's value.
import type { Schemas } from "../api/client";

const LENGTH_MAX = 120;

export function Excerpt({ record: { value, truncated } }: { record: Pick<Schemas["RowPreview"], "value" | "truncated"> }) {
  if (value === null) return <span className="quiet">null</span>;
  return (
    <code className="wrap">
      {value.slice(0, LENGTH_MAX)}
      {(truncated || value.length > LENGTH_MAX) && "…"}
    </code>
  );
}
