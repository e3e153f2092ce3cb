import { config, transform } from "millstream";

export default transform({
  name: "route-by-text",
  doc: "Keeps the rows whose value contains a text.",
  parameters: {
    text: { doc: "The text to look for.", required: true },
    others: { doc: "drop, or route to send other rows to output 1.", default: "drop" },
  },
  start() {
    if (!["drop", "route"].includes(config.others)) throw new Error("others must be drop or route");
  },
  transform(row, output) {
    if (row.text().includes(config.text)) output.forward(row);
    else if (config.others === "route") output.forward(row, 1);
  },
});
