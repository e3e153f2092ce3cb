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
