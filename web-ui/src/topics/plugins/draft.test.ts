import { expect, it } from "vitest";
import type { Module } from "../../processors/queries";
import { draftOf, emptySecrets, isSame, parametersOf, requestOf, withChoice } from "./draft";

const modules = [
  { sha256: "serde", parameters: [{ name: "format" }, { name: "token", secret: true }] },
  { sha256: "partitioner", parameters: [{ name: "keys" }, { name: "token", secret: false }] },
] as Module[];
const config = { format: "cbor", keys: "acme", token: "7", added: "1" };
const bound = draftOf({ value_serde: "serde", partitioner: "partitioner", config });

it("removing a plugin drops only its own parameters", () => {
  const draft = withChoice(bound, "partitioner", { kind: "none" }, modules);

  expect(requestOf(draft)).toEqual({ value_serde: { module: "serde" }, config: { format: "cbor", token: "7", added: "1" } });
});

it("an edited script is sent as code and keeps its parameters", () => {
  const draft = withChoice(bound, "value_serde", { kind: "script", module: "serde", code: "edited" }, modules);

  expect(requestOf(draft)).toEqual({ value_serde: { code: "edited" }, partitioner: { module: "partitioner" }, config });
});

it("a script that was set aside is no change", () => {
  expect(isSame(withChoice(bound, "validator", { kind: "none", code: "typed" }, modules), bound)).toBe(true);
});

it("a secret is reported until it is entered", () => {
  expect(emptySecrets({ ...bound, config: {} }, modules)).toEqual(["token"]);
  expect(emptySecrets(bound, modules)).toEqual([]);
});

it("every value has one field, and a shared secret stays secret", () => {
  const parameters = parametersOf(bound, modules);

  expect(parameters.map(({ name }) => name)).toEqual(["format", "token", "keys", "added"]);
  expect(parameters[1]?.secret).toBe(true);
});
