import { joiner } from "millstream";

export default joiner({
  name: "json-pairs",
  doc: "Joins two JSON values into the array [left,right].",
  join(left, right, output) {
    const pair = [left, right].map((row) => (row?.value ? row.json() : null));
    output.emit(left?.key ?? right?.key ?? null, JSON.stringify(pair));
  },
});
