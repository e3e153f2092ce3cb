// Selects the numeric field of the results that a chart shows.

export function FieldSelect({
  fields,
  value,
  onChange,
}: {
  fields: string[];
  value: string | undefined;
  onChange: (field: string) => void;
}) {
  if (fields.length === 0) return null;
  return (
    <label className="field result-field">
      Field
      <select value={value} onChange={(event) => onChange(event.target.value)}>
        {fields.map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
    </label>
  );
}
