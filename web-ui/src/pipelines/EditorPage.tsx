// The pages that create and edit a pipeline.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useState } from "react";
import { Field } from "../parts/Field";
import { PageHead } from "../parts/Head";
import { PipelineLink } from "../parts/Links";
import { Note, QueryState } from "../parts/Notice";
import "../styles/pipelines.css";
import { Editor } from "./Editor";
import { RECIPES } from "./recipes";
import { statusQuery, textQuery } from "./requests";

const newRoute = getRouteApi("/pipelines/-/new");
const editRoute = getRouteApi("/pipelines/$pipeline/edit");

const SUMMARY = "Nothing changes until you have reviewed the plan and applied it.";
const NAME = "[A-Za-z0-9_\\-]+";
const NO_MODULES = {};

export function NewPipelinePage() {
  const { recipe: wanted, name: proposedName = "", text } = newRoute.useSearch();
  const recipe = RECIPES.find(({ id }) => id === wanted) ?? RECIPES[0];
  const [name, setName] = useState(proposedName);
  const isValid = new RegExp(`^${NAME}$`).test(name);
  return (
    <>
      <PageHead title="New pipeline" parent={<Link to="/pipelines">Pipelines</Link>} summary={SUMMARY} />
      <nav className="controls recipes" aria-label="Recipes">
        <span className="quiet">Start from</span>
        {RECIPES.map(({ id, title }) => (
          <Link
            key={id}
            className={id === recipe.id && text === undefined ? "button chosen" : "button"}
            from="/pipelines/-/new"
            search={(before) => ({ ...before, recipe: id, text: undefined })}
            replace
          >
            {title}
          </Link>
        ))}
      </nav>
      <Editor key={wanted} name={isValid ? name : ""} saved={text ?? recipe.text} modules={NO_MODULES} isNew>
        <Field label="Name" hint="Letters, digits, underscore and hyphen">
          {(control) => (
            <input {...control} required pattern={NAME} autoComplete="off" value={name} onChange={(event) => setName(event.target.value)} />
          )}
        </Field>
      </Editor>
    </>
  );
}

export function EditPipelinePage() {
  const { pipeline: name } = editRoute.useParams();
  // An edit that starts from a cached text would undo the changes made since.
  const text = useQuery({ ...textQuery(name), refetchOnMount: "always" });
  const status = useQuery({ ...statusQuery(name), refetchOnMount: "always" });
  const [opened, setOpened] = useState<{ text: string; modules: Record<string, string> } | null>(null);
  if (opened === null && text.isSuccess && text.isFetchedAfterMount && status.isSuccess && status.isFetchedAfterMount) {
    setOpened({ text: text.data, modules: status.data.modules });
  }
  return (
    <>
      <PageHead title="Edit" parent={<PipelineLink pipeline={name} />} documentTitle={["Edit", name, "Pipelines"]} summary={SUMMARY} />
      {opened === null ? (
        <QueryState query={text.isSuccess ? status : text} what="the pipeline">
          <Link className="button" to="/pipelines">
            All pipelines
          </Link>
        </QueryState>
      ) : (
        <>
          {text.data !== opened.text && (
            <Note tone="warn">The pipeline has changed since you opened it. Applying your text undoes that change.</Note>
          )}
          {/* A module that was uploaded since then stays in use. */}
          <Editor name={name} saved={opened.text} modules={{ ...opened.modules, ...status.data?.modules }} isNew={false} />
        </>
      )}
    </>
  );
}
