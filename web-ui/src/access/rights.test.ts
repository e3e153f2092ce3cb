import { expect, test } from "vitest";
import { NO_RIGHTS, rightsOf, targetText } from "./rights";

test("a star at the end makes a prefix, and a star alone covers all names", () => {
  const rights = rightsOf({ ...NO_RIGHTS, topic: " shop-* ", group: "*" });
  expect(rights).toEqual([
    { operation: "Read", resource_type: "topic", name: "shop-", prefix: true },
    { operation: "Read", resource_type: "group", name: "*", prefix: false },
  ]);
  expect(rights.map(targetText)).toEqual(["topic shop-*", "group *"]);
});

test("the fields of another role give no right", () => {
  expect(rightsOf({ ...NO_RIGHTS, role: "produce", topic: "a", group: "b", name: "c" }).map(targetText)).toEqual(["topic a"]);
});
