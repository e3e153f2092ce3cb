// What the server has found in a file, and its first rows with their types.
import { formatCount, formatQuantity } from "../format";
import { allColumns } from "../messages/columns";
import { FieldTable, type LeadingColumn } from "../messages/FieldTable";
import { ExactText } from "../messages/PayloadText";
import { Time } from "../parts/Time";
import { FORMAT_NAMES } from "./OptionFields";
import type { Found, Preview, PreviewRow } from "./requests";

const CSV_TYPES = ["text", "number", "boolean", "json"];

export function Findings({ found }: { found: Found }) {
  const { separator, header_line: headerLine, earliest, latest } = found;
  const facts = [
    FORMAT_NAMES[found.format] ?? found.format,
    found.compression,
    found.encoding,
    separator && `separated by ${separator === "\t" ? "tabs" : `“${separator}”`}`,
    found.decimal === "," && "decimal comma",
    headerLine && `header in line ${formatCount(headerLine)}`,
    found.empty_rows > 0 && `${formatQuantity(found.empty_rows, "empty row")} left out`,
  ];

  return (
    <p role="status">
      <b>{formatQuantity(found.count, "row")}:</b> {facts.filter(Boolean).join(", ")}.
      {typeof earliest === "number" && typeof latest === "number" && (
        <>
          {" "}
          From <Time millis={earliest} /> to <Time millis={latest} />
          {!found.is_sorted && ", not in time order"}.
        </>
      )}
    </p>
  );
}

interface FirstRowsProps {
  preview: Preview;
  /** The types that the user has chosen, by column. */
  types: Map<string, string>;
  onTypes: (types: Map<string, string>) => void;
}

export function FirstRows({ preview: { found, rows }, types, onTypes }: FirstRowsProps) {
  const leading: LeadingColumn<PreviewRow>[] = [{ header: "Line", cell: ({ line }) => formatCount(line) }];
  if (rows.some(({ key }) => key !== null)) {
    leading.push({ header: "Key", cell: ({ key }) => (key === null ? <i className="quiet">no key</i> : <ExactText text={key} hit={null} />) });
  }
  if (rows.some(({ timestamp }) => timestamp !== null)) {
    leading.push({ header: "Time", cell: ({ timestamp }) => timestamp !== null && <Time millis={timestamp} /> });
  }

  const typeOf = (name: string) => {
    const guessed = found.columns.find((column) => column.name === name)?.type;
    // JSON brings its own types.
    if (found.format !== "csv" || guessed === undefined) return <div className="type">{guessed}</div>;

    return (
      <div className="type">
        <select aria-label={`Type of ${name}`} value={types.get(name) ?? guessed} onChange={({ target }) => onTypes(new Map(types).set(name, target.value))}>
          {CSV_TYPES.map((type) => (
            <option key={type}>{type}</option>
          ))}
        </select>
      </div>
    );
  };

  return <FieldTable label="First rows" rows={rows} leading={leading} fields={allColumns(rows, null)} belowName={typeOf} />;
}
