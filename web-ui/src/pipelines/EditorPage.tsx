// The pages that create and edit a pipeline.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useState } from "react";
import { Field } from "../parts/Field";
import { PageHead } from "../parts/Head";
import { PipelineLink } from "../parts/Links";
import { Note, QueryState } from "../parts/Notice";
import "../styles/pipelines.css";
import { topicsQuery } from "../topics/queries";
import { Editor } from "./Editor";
import { nameInFile } from "./fileName";
import { fitted } from "./fitting";
import { RECIPES } from "./recipes";
import { sampleQuery, statusQuery, textQuery } from "./requests";
import { useTopicNames } from "./vocabulary";

const newRoute = getRouteApi("/pipelines/-/new");
const editRoute = getRouteApi("/pipelines/$pipeline/edit");

const SUMMARY = "Nothing changes until you have reviewed the plan and applied it.";
const NAME = "[A-Za-z0-9_\\-]+";
const NO_MODULES = {};

export function NewPipelinePage() {
  const query = useQuery(topicsQuery());
  const names = useTopicNames();

  // The first list stays, because a topic that is created later must not replace the text.
  const [firstNames, setFirstNames] = useState<string[]>();
  if (firstNames === undefined && !query.isFetching) setFirstNames(names);

  return (
    <>
      <PageHead title="New pipeline" parent={<Link to="/pipelines">Pipelines</Link>} summary={SUMMARY} />
      {firstNames === undefined ? (
        <QueryState query={query} what="the topics" />
      ) : (
        <NewPipeline onlyTopic={firstNames.length === 1 ? firstNames[0] : undefined} />
      )}
    </>
  );
}

function NewPipeline({ onlyTopic }: { onlyTopic: string | undefined }) {
  const { recipe: wanted, topic = onlyTopic, name: proposedName = "", text } = newRoute.useSearch();
  const recipe = RECIPES.find(({ id }) => id === wanted) ?? RECIPES[0];
  const [name, setName] = useState(proposedName || (nameInFile(text ?? "") ?? ""));
  const isValid = new RegExp(`^${NAME}$`).test(name);

  const sample = useQuery(sampleQuery(text === undefined ? topic : undefined));
  const start = text ?? (topic === undefined ? recipe.text : sample.data && fitted(recipe.text, topic, sample.data));

  return (
    <>
      <TopicChoice fallback={onlyTopic ?? ""} />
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
      {start === undefined ? (
        <QueryState query={sample} what="the topic's records" />
      ) : (
        <Editor key={start} name={isValid ? name : ""} saved={start} modules={NO_MODULES} isNew onName={setName}>
          <Field label="Name" hint="Letters, digits, underscore and hyphen">
            {(control) => (
              <input {...control} required pattern={NAME} autoComplete="off" value={name} onChange={(event) => setName(event.target.value)} />
            )}
          </Field>
        </Editor>
      )}
    </>
  );
}

function TopicChoice({ fallback }: { fallback: string }) {
  const { topic = fallback } = newRoute.useSearch();
  const navigate = newRoute.useNavigate();
  const names = new Set([fallback, ...useTopicNames(), topic]);
  const choose = (chosen: string) => navigate({ search: (before) => ({ ...before, topic: chosen || undefined, text: undefined }), replace: true });

  return (
    <div className="recipe-topic">
      <Field label="Fit the recipes to a topic">
        {(control) => (
          <select {...control} value={topic} onChange={(event) => void choose(event.target.value)}>
            {Array.from(names, (name) => (
              <option key={name} value={name}>
                {name || "None"}
              </option>
            ))}
          </select>
        )}
      </Field>
    </div>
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
