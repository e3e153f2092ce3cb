import { describe, expect, it } from "vitest";
import { automaticColumns, availableColumns } from "./columns";
import { jsonRow } from "./fixtures";
import { excerpt, hitPattern } from "./hits";

const ORDER = '{"tags":[1],"id":1,"shop":"york","to":{"city":"Leeds"},"a,b":0}';

function chosen(values: string[], space: number, { text, filter }: { text?: string; filter?: string } = {}) {
  const available = availableColumns(values.map(jsonRow), hitPattern(text));
  return automaticColumns(available, values.length, space, filter).map(({ path }) => path);
}

describe("automatic columns", () => {
  it("are the fields that fit, and arrays give way", () => {
    expect(chosen([ORDER], 100)).toEqual(["tags", "id", "shop", "to.city"]);
    expect(chosen([ORDER], 15)).toEqual(["id", "shop"]);
  });

  it.each([{ text: "leeds" }, { filter: 'value.to.city=="x"' }, { filter: 'value.to.city.startsWith("x")' }])(
    "include the field of %j",
    (search) => {
      expect(chosen([ORDER], 15, search)).toEqual(["id", "to.city"]);
    },
  );

  it("are absent if the values have little in common", () => {
    expect(chosen(['{"a":1}', '{"b":1}', "[1]"], 100)).toEqual([]);
  });
});

it("searched text is literal and stays in view", () => {
  expect("xA.(b-[x aX(b-[".split(hitPattern("a.(b-[") ?? "")).toEqual(["x", "A.(b-[", "x aX(b-["]);
  expect(excerpt("a long line that ends in a needle", hitPattern("needle"), 20)).toBe("…ds in a needle");
});
