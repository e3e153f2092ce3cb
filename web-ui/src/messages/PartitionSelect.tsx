// Selects one partition of a topic, or none.

interface PartitionSelectProps {
  id?: string;
  count: number;
  /** The label of the option without a partition. */
  none: string;
  value: number | undefined;
  onChange: (partition: number | undefined) => void;
}

export function PartitionSelect({ id, count, none, value, onChange }: PartitionSelectProps) {
  return (
    <select
      id={id}
      value={value ?? ""}
      onChange={({ target }) => onChange(target.value === "" ? undefined : Number(target.value))}
    >
      <option value="">{none}</option>
      {Array.from({ length: count }, (_, partition) => (
        <option key={partition}>{partition}</option>
      ))}
    </select>
  );
}
