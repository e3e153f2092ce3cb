import { expect, test } from "vitest";
import { dailyTotals } from "./dailyTotals";

test("names from a file stay names in the pipeline", () => {
  const columns = ["at", "shop", "rows", "in", `it's "x":\nto: y`].map((name) => ({ name, type: "number" as const, is_time: false }));
  const { name, text } = dailyTotals("2024.1", { format: "csv", columns }, { key: "shop", time: "at" });

  expect(name).toBe("2024-1-daily");
  expect(text).toContain('from: "2024.1"\n');
  expect(text).toContain(String.raw`fields:
        day: formatTime(window.start, "%Y-%m-%d", "UTC")
        rows: sum(value.rows)
        "in": 'sum(value["in"])'
        "it's \"x\":\nto: y": 'sum(value["it''s \"x\":\nto: y"])'
        rows_: count()
`);
});
