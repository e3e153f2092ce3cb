import { expect, it } from "vitest";
import { fitted } from "./fitting";

const RECIPE = "from: orders\nvalue.country row.json().total\nto: order-means";

it.each([
  ["sales", '{"id":1,"date":"x","shop":"a","net total":2}', 'from: sales\nvalue.shop row.json()["net total"]\nto: sales-means'],
  ["sales", '{"shop":"a","country":"DE","a: b":1}', "from: sales\nvalue.country row.json().total\nto: sales-means"],
  ["007", "no JSON", 'from: "007"\nvalue.country row.json().total\nto: "007-means"'],
])("a recipe is fitted to %s with %s", (topic, value, text) => {
  expect(fitted(RECIPE, topic, [{ value }])).toBe(text);
});

it.each([
  ["7", '{"sale_id":7}', "  - table: {}\n"],
  [null, '{"paid":1,"sale_id":7}', "  - key: value.sale_id\n  - table: {}\n"],
  [null, '{"shop_id":1,"id":7}', "  - key: value.id\n  - table: {}\n"],
])("a table is fitted to the key %j with %s", (key, value, text) => {
  expect(fitted("  - table: {}\n", "sales", [{ key, value }])).toBe(text);
});

it.each(['{"op":"c","ts_ms":1,"after":{"price":2}}', '{"schema":{},"payload":{"op":"c","after":{"price":2}}}'])(
  "a table is fitted to the row in the change event %s",
  (value) => {
    expect(fitted("  - table: {}\nvalue.total", "sales", [{ key: "1", value }])).toBe("  - table: { format: debezium }\nvalue.price");
  },
);
