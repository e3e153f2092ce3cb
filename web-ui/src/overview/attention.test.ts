import { expect, it, vi } from "vitest";
import { attentionOf } from "./attention";

vi.mock("../api/client", () => ({}));

const fault = (name: string, severity: "critical" | "recovering" = "critical") => ({ severity, subject: { kind: "processor", name } }) as const;

it("a pipeline counts once, and a processor's name does not make it part of one", () => {
  const processors = [{ name: "a.source", pipeline: "a" }, { name: "a.sum", pipeline: "a" }, { name: "b.sum", pipeline: "b" }, { name: "a.own" }];
  const faults = [fault("a.source"), fault("a.sum"), fault("b.sum", "recovering"), fault("a.own"), fault("a.own")];
  expect(attentionOf(faults, processors)).toEqual({ pipelines: 1, processors: 1 });
});

it("a sink counts once, with the pipelines", () => {
  const ofSink = { severity: "critical", subject: { kind: "sink", name: "notify" } } as const;
  expect(attentionOf([ofSink, ofSink], [])).toEqual({ pipelines: 1, processors: 0 });
});
