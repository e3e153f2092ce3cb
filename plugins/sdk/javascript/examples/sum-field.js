import { aggregator, config } from "millstream";

export default aggregator({
  name: "sum-field",
  doc: "Counts the rows of a window and sums a JSON field.",
  parameters: { field: { doc: "The field to sum.", default: "amount" } },
  read(row) {
    const amount = row.json()?.[config.field];
    if (typeof amount === "bigint") return Number(amount);
    if (typeof amount !== "number") throw new Error(`the field ${config.field} is not a number`);
    return amount;
  },
  begin: () => ({ count: 0, sum: 0 }),
  fold: (total, amount) => ({ count: total.count + 1, sum: total.sum + amount }),
  merge: (left, right) => ({ count: left.count + right.count, sum: left.sum + right.sum }),
});
