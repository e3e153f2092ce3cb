// Converts between the fields of a form and JSON text. Only the edited member changes, and no number is parsed.
import type { Schemas } from "../api/client";
import { ProblemError } from "../api/problem";
import { members, stringOf } from "../json/text";

export type SchemaField = Schemas["SchemaField"];

/** Why the server has refused a key or value. */
export interface Misfit {
  /** Such as `legs[0].km`. */
  path: string;
  reason: string;
}

const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$/;

/** The JSON of an object whose form is empty. */
export function emptyObject(field: SchemaField): string {
  const required = field.fields.filter((inner) => inner.required && (inner.nullable || inner.kind === "object"));
  return objectOf(required.map((inner) => [inner.name, inner.nullable ? "null" : emptyObject(inner)]));
}

/** `undefined` removes the member. */
export function withMember(object: string, name: string, json: string | undefined): string {
  const all = members(object);
  if (json === undefined) all.delete(name);
  else all.set(name, json);
  return objectOf([...all]);
}

function objectOf(all: [name: string, json: string][]): string {
  return `{${all.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`;
}

/** The JSON for a field's text, or `undefined` to leave the field out. An invalid number becomes a string, which the server judges. */
export function jsonOfTyped({ kind, required, nullable }: SchemaField, typed: string): string | undefined {
  if (typed === "") {
    if (required && nullable) return "null";
    return required && kind === "string" ? '""' : undefined;
  }
  const isLiteral = kind === "json" || kind === "boolean" || ((kind === "integer" || kind === "number") && NUMBER.test(typed));
  return isLiteral ? typed : JSON.stringify(typed);
}

export function typedOfJson(json: string | undefined): string {
  return json === undefined || json === "null" ? "" : (stringOf(json) ?? json);
}

/** The server names the refused part only in its sentence. */
export function misfitOf(error: unknown, part: "key" | "value"): Misfit | undefined {
  const refusal = error instanceof ProblemError ? error.problem.errors?.[0] : undefined;
  if (refusal?.code !== "invalid_for_schema" || !refusal.detail.startsWith(`the ${part} `)) return undefined;
  const path = refusal.field ?? "";
  return { path, reason: refusal.detail.split(`\`${path}\`: `).at(-1) ?? refusal.detail };
}

/** The reason as the field at `field` shows it. It names the path if the error is deeper inside. */
export function reasonAt(misfit: Misfit | undefined, field: string): string | undefined {
  if (misfit === undefined || !isWithin(misfit, field)) return undefined;
  return misfit.path === field ? misfit.reason : `${misfit.path}: ${misfit.reason}`;
}

function isWithin({ path }: Misfit, field: string): boolean {
  return field === "" || path === field || path.startsWith(`${field}.`) || path.startsWith(`${field}[`);
}
