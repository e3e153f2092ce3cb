// The latest results of a pipeline, with a column for each field.
import type { Payload } from "../api/records";
import { formatCount } from "../format";
import { fieldsOf } from "../json/fields";
import { elements, jsonError } from "../json/text";
import { allColumns } from "../messages/columns";
import { FieldTable } from "../messages/FieldTable";
import { ExactText } from "../messages/PayloadText";
import { useZone } from "../parts/zone";
import { hasWindows, type Shape } from "../processors/kinds";
import type { WindowResult } from "../processors/results";
import { formatTime } from "../time";

const ITEMS_MAX = 10;

export function ResultRows({ results, shape }: { results: WindowResult[]; shape: Shape }) {
  const [zone] = useZone();
  const rows = results.map(({ id, key, start, value }) => ({ id, key, start, value: payloadOf(value) }));
  const timeHeader = shape === "keys" ? "Last change" : "Time";

  return (
    <FieldTable
      label="Latest results, newest first"
      rows={rows}
      leading={[
        { header: "Key", cell: ({ key }) => (key === "" ? <i className="quiet">empty</i> : <ExactText text={key} hit={null} />) },
        { header: hasWindows(shape) ? "Window start" : timeHeader, cell: ({ start }) => formatTime(start, zone) },
      ]}
      fields={allColumns(rows, null)}
      marks={({ key, value }) => ({ "data-key": key, "data-value": value.kind === "null" ? "null" : value.text })}
    />
  );
}

/** The first list of one result, such as that of `top`, with a row for each item. Its cell has room only for its beginning. */
export function ListItems({ results }: { results: WindowResult[] }) {
  const { key = "", value = null } = firstByKey(results) ?? {};
  const { kind, text } = payloadOf(value);
  const [path, list] = (kind === "json" && [...fieldsOf(text)].find(([, json]) => json.startsWith("["))) || [];

  const items = elements(list ?? "[]");
  const rows = items.slice(0, ITEMS_MAX).map((item, index) => ({ id: index + 1, value: payloadOf(item) }));
  if (rows.length === 0) return null;

  return (
    <div className="list-items" data-list={path}>
      <h3 className="wrap">
        <code>{path}</code> of {key === "" ? "the empty key" : <ExactText text={key} hit={null} />}
      </h3>
      <FieldTable label={`Items of ${path}`} rows={rows} leading={[{ header: "Item", cell: ({ id }) => id }]} fields={allColumns(rows, null)} />
      <p className="footnote">
        {items.length > rows.length && `The first ${rows.length} of ${formatCount(items.length)} items. `}
        {results.some((other) => other.key !== key) && "Filter by key to see other lists."}
      </p>
    </div>
  );
}

/** Unlike the newest result, it keeps its key while others arrive. */
function firstByKey(results: WindowResult[]): WindowResult | undefined {
  let first = results[0];
  for (const result of results) {
    if (first === undefined || result.key < first.key) first = result;
  }
  return first;
}

function payloadOf(text: string | null): Payload {
  if (text === null) return { kind: "null", text: "" };
  return { kind: jsonError(text) === null ? "json" : "text", text };
}
