// The chart of a table: a bar for each of the keys whose current value of a field is largest.
import { useMemo } from "react";
import { formatCount } from "../format";
import { Share } from "../parts/Quantities";
import { type Column, Rows } from "../parts/Rows";
import { Folded } from "../processors/EntryRows";
import type { WindowResult } from "../processors/results";
import { type KeyValue, largestKeys } from "../processors/series";

export function LargestKeys({ results, field }: { results: WindowResult[]; field: string }) {
  const { largest, keyCount } = useMemo(() => largestKeys(results, field), [results, field]);
  const columns: Column<KeyValue>[] = [
    { header: "Key", className: "w30 mono wrap", cell: ({ key }) => <Folded payload={{ kind: "text", text: key }} /> },
    { header: "Value", headerContent: field, className: "num fit mono", cell: ({ text }) => text },
    { header: "Bar", headerContent: null, className: "full", cell: ({ share }) => <Share share={share} /> },
  ];

  return (
    <figure className="result-chart largest-keys">
      <Rows label={`${field} by key`} columns={columns} rows={largest} rowKey={({ id }) => id} marks={({ key }) => ({ "data-bar": key })} />
      {keyCount > largest.length && (
        <figcaption className="footnote">
          The {largest.length} of {formatCount(keyCount)} keys with the largest values. Filter by key to see others.
        </figcaption>
      )}
    </figure>
  );
}
