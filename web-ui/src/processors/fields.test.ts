import { expect, it } from "vitest";
import { numericFields, plottableFields, sampleFields } from "./fields";

it("fields are collected from the values that are JSON objects", () => {
  const values = ['{"id":9223372036854775807}', "{broken", "[1]", "text", '{"id":2,"shop":"a"}'];
  expect(Object.fromEntries(sampleFields(values))).toEqual({ id: "9223372036854775807", shop: '"a"' });
});

it("a result's numbers keep their digits", () => {
  const fields = (value: string | null) => Object.fromEntries(numericFields({ value }));
  expect(fields('{"sum":0.10,"name":"7","list":[1]}')).toEqual({ sum: "0.10" });
  expect(fields("-12")).toEqual({ value: "-12" });
  expect([fields("{broken"), fields("7 days"), fields(null)]).toEqual([{}, {}, {}]);
});

it("ids and times are the last fields to plot", () => {
  const value = '{"id":1,"opened":1799000000000,"paidAt":5,"last_ts":6,"duration_ms":20,"revenue":1500000000}';

  expect(plottableFields([{ value }])).toEqual(["duration_ms", "revenue", "id", "opened", "paidAt", "last_ts"]);
});
