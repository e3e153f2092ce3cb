// Turns the fields of a form into rights, and rights into text.
import type { Schemas } from "../api/client";

export type Right = Schemas["Right"];

export interface RightsDraft {
  role: "consume" | "produce" | "other";
  topic: string;
  group: string;
  transactionalId: string;
  operation: string;
  resourceType: string;
  name: string;
}

export const NO_RIGHTS: RightsDraft = {
  role: "consume",
  topic: "",
  group: "",
  transactionalId: "",
  operation: "Describe",
  resourceType: "topic",
  name: "",
};

/** A field that is left empty gives no right. */
export function rightsOf(draft: RightsDraft): Right[] {
  switch (draft.role) {
    case "consume":
      return [...right("Read", "topic", draft.topic), ...right("Read", "group", draft.group)];
    case "produce":
      return [...right("Write", "topic", draft.topic), ...right("Write", "transactional-id", draft.transactionalId)];
    case "other":
      return right(draft.operation, draft.resourceType, draft.resourceType === "cluster" ? "kafka-cluster" : draft.name);
  }
}

function right(operation: string, type: string, typed: string): Right[] {
  const name = typed.trim();
  const prefix = name.length > 1 && name.endsWith("*");
  return name === "" ? [] : [{ operation, resource_type: type, name: prefix ? name.slice(0, -1) : name, prefix }];
}

export function targetText({ resource_type: type, name = "", prefix }: Right): string {
  return type === "cluster" ? "cluster" : `${type.replace("-", " ")} ${name}${prefix === true ? "*" : ""}`;
}
