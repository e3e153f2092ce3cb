// The requests that try, bind and reopen a topic's plugins.
import { queryOptions } from "@tanstack/react-query";
import { api, responseBody, type Schemas } from "../../api/client";
import { isForbidden, isMissing } from "../../api/problem";
import { uploadModule } from "../../processors/queries";
import { withoutEmpty } from "../../processors/spec";
import { type Draft, isEmpty, type TrialRequest } from "./draft";
import { ROLES } from "./roles";

/** An outcome stays on the page while typing goes on, so it names the typed record that it is about. */
export type Outcome = Schemas["TopicPluginTest"] & { typed?: Schemas["PreviewInput"] };
export type TestedRecord = Schemas["TestedRecord"];

/** A confirmation has a test of its own, which the page behind it does not repeat. */
export function trialQuery(topic: string, body: TrialRequest, purpose: "editing" | "confirming") {
  return queryOptions({
    queryKey: ["plugin-trial", topic, purpose, body],
    queryFn: async ({ signal }): Promise<Outcome> => {
      const tested = await responseBody(api.POST("/api/v1/topics/{topic}/plugins/test", { params: { path: { topic } }, body, signal }));
      return { ...tested, typed: body.records?.[0] };
    },
    // Each pause in typing makes another key.
    gcTime: 0,
    staleTime: 0,
    refetchOnWindowFocus: false,
  });
}

/** The text of a script. Null for a built module, and for a user who may not read scripts. */
export function sourceQuery(sha256: string) {
  return queryOptions({
    queryKey: ["module-source", sha256],
    queryFn: async ({ signal }) => {
      try {
        const { code } = await responseBody(api.GET("/api/v1/modules/{sha256}/source", { params: { path: { sha256 } }, signal }));
        return code;
      } catch (error) {
        if (isMissing(error) || isForbidden(error)) return null;
        throw error;
      }
    },
    staleTime: Number.POSITIVE_INFINITY,
  });
}

/** Uploads the draft's scripts, then replaces the topic's binding. */
export async function bind(topic: string, draft: Draft): Promise<void> {
  const params = { path: { topic } };
  if (isEmpty(draft)) {
    await responseBody(api.DELETE("/api/v1/topics/{topic}/plugins", { params }));
    return;
  }

  const body: Schemas["BindTopicPlugins"] = { config: withoutEmpty(draft.config) };
  for (const { name } of ROLES) {
    const { kind, module, code = "" } = draft[name];
    if (kind === "module") body[name] = module;
    if (kind === "script") body[name] = (await uploadModule(new File([code], `${name}.js`))).sha256;
  }

  await responseBody(api.PUT("/api/v1/topics/{topic}/plugins", { params, body }));
}
