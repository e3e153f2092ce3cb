// Reads a schema from a file. The file's extension suggests the format.
import { useMutation } from "@tanstack/react-query";
import { Field } from "../parts/Field";

const FILE_BYTES_MAX = 1024 * 1024;
/** A `.json` file can be Avro or JSON Schema, so it leaves the format as it is. */
const FORMAT_BY_EXTENSION = new Map([
  ["avsc", "AVRO"],
  ["proto", "PROTOBUF"],
]);

export function SchemaFile({ onRead }: { onRead: (read: { text: string; format?: string }) => void }) {
  const reading = useMutation({
    mutationFn: async (file: File) => {
      if (file.size > FILE_BYTES_MAX) throw new Error("A schema can have at most 1 MiB.");
      // A text area has only line feeds.
      const text = (await file.text()).replaceAll(/\r\n?/g, "\n");
      const format = FORMAT_BY_EXTENSION.get(file.name.split(".").at(-1) ?? "") ?? (text.includes('"$schema"') ? "JSON" : undefined);
      onRead(format === undefined ? { text } : { text, format });
    },
  });
  return (
    <Field label="Choose a file, or paste the schema below" error={reading.error?.message}>
      {(control) => <input {...control} type="file" onChange={({ target }) => target.files?.[0] && reading.mutate(target.files[0])} />}
    </Field>
  );
}
