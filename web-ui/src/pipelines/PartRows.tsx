// A list whose rows can be internal parts of a pipeline. Those come last, folded under their pipeline's name.
import { useState } from "react";
import { formatQuantity } from "../format";
import { PipelineLink } from "../parts/Links";
import { RowLines, Rows, type RowsProps } from "../parts/Rows";

interface PartRowsProps<Row, Sort extends string> extends RowsProps<Row, Sort> {
  /** What a row is called. */
  noun: string;
  pipelineOf: (row: Row) => string | null | undefined;
  /** Whether a part must be seen without a click, because it was searched for or has a fault. */
  isUrgent: (row: Row) => boolean;
}

export function PartRows<Row, Sort extends string = never>(properties: PartRowsProps<Row, Sort>) {
  const { rows, pipelineOf } = properties;
  const pipelines = [...new Set(rows.flatMap((row) => pipelineOf(row) ?? []))];

  return (
    <Rows {...properties} rows={rows.filter((row) => !pipelineOf(row))}>
      {pipelines.sort().map((pipeline) => (
        <Parts {...properties} key={pipeline} pipeline={pipeline} rows={rows.filter((row) => pipelineOf(row) === pipeline)} />
      ))}
    </Rows>
  );
}

function Parts<Row, Sort extends string>(properties: PartRowsProps<Row, Sort> & { pipeline: string }) {
  const { pipeline, noun, columns, rows, isUrgent } = properties;
  const [wantsOpen, setWantsOpen] = useState<boolean>();
  const isOpen = wantsOpen ?? rows.some(isUrgent);

  return (
    <tbody data-parts={pipeline}>
      <tr className="band">
        <th scope="rowgroup" colSpan={columns.length}>
          <span className="quiet">Pipeline</span> <PipelineLink pipeline={pipeline} className="name" />{" "}
          <button type="button" className="button bare" aria-expanded={isOpen} onClick={() => setWantsOpen(!isOpen)}>
            {isOpen ? "Hide" : "Show"} {formatQuantity(rows.length, noun)}
          </button>
        </th>
      </tr>
      {isOpen && <RowLines {...properties} />}
    </tbody>
  );
}
