// Checks a typed schema, and shows why it would be refused or could damage data.
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { Schemas } from "../api/client";
import { errorMessage, ProblemError } from "../api/problem";
import { Marked } from "../parts/Mark";
import { Note } from "../parts/Notice";
import { useSettled } from "../parts/settled";
import { withCode } from "../parts/Todo";
import type { Position } from "../editor/marks";
import { checkSchema, type NewSchema } from "./requests";

interface Candidate {
  subject: string;
  schema: NewSchema;
}

/** `candidate` is null while the form is incomplete. */
export function useVerdict(candidate: Candidate | null) {
  const typed = JSON.stringify(candidate);
  const settled = useSettled(typed);
  const checked = JSON.parse(settled) as Candidate | null;
  const { data, isPlaceholderData } = useQuery({
    queryKey: ["schema-check", settled],
    // An error is an answer too, and stays on the page until the next one arrives.
    queryFn: async ({ signal }): Promise<{ check?: Schemas["SchemaCheck"]; error?: unknown }> =>
      checked === null ? {} : checkSchema(checked.subject, checked.schema, signal).then((check) => ({ check }), (error: unknown) => ({ error })),
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  const { check, error } = data ?? {};
  const isCurrent = typed === settled && data !== undefined && !isPlaceholderData;
  // If the check itself has failed, the registration decides.
  const passes = check === undefined ? error !== undefined && !isInvalid(error) : check.compatible && check.version === null;
  return { check, error, isCurrent, subject: checked?.subject, allowsRegistration: isCurrent && passes };
}

function isInvalid(error: unknown): boolean {
  return error instanceof ProblemError && error.problem.status === 422;
}

interface FieldLinks {
  positionOf: (path: string) => Position | undefined;
  onShow: (position: Position) => void;
}

export function Verdict({ check, error, isCurrent, positionOf, onShow }: ReturnType<typeof useVerdict> & FieldLinks) {
  const links = { positionOf, onShow };
  return (
    <div className="stack" data-check={isCurrent ? "current" : "stale"}>
      {check === undefined && error === undefined && <Note>Enter a subject and a schema. The schema is checked while you type.</Note>}
      {error !== undefined && (
        <Note tone="bad">
          <b>{isInvalid(error) ? "Not valid" : "Could not check the schema"}</b>
          <p className="wrap">{errorMessage(error)}</p>
        </Note>
      )}
      {check?.compatible === true && (
        <Note>{check.version === null ? `The schema is valid, and the level ${check.level} allows it.` : `Version ${check.version} already has this schema.`}</Note>
      )}
      {check?.compatible === false && (
        <Differences tone="bad" title={`The level ${check.level} does not allow this schema`} differences={check.reasons} {...links} />
      )}
      {check !== undefined && check.warnings.length > 0 && (
        <Differences tone="warn" title="These changes are allowed, but can damage data" differences={check.warnings} {...links} />
      )}
    </div>
  );
}

interface DifferencesProps extends FieldLinks {
  tone: "bad" | "warn";
  title: string;
  differences: Schemas["SchemaDifference"][];
}

function Differences({ tone, title, differences, positionOf, onShow }: DifferencesProps) {
  return (
    <Note tone={tone}>
      <Marked tone={tone}>
        <b>{title}</b>
      </Marked>
      <ul className="differences">
        {differences.map(({ path, reason, fix }, index) => (
          // Several versions can give the same reason.
          // oxlint-disable-next-line react/no-array-index-key
          <li key={index} data-path={path}>
            <b>{path === "" ? "The whole schema" : <code>{path}</code>}</b> <LineButton position={positionOf(path)} onShow={onShow} />
            <p>{withCode(reason)}</p>
            {fix !== null && <p>Fix: {withCode(fix)}</p>}
          </li>
        ))}
      </ul>
    </Note>
  );
}

function LineButton({ position, onShow }: { position: Position | undefined; onShow: FieldLinks["onShow"] }) {
  if (position === undefined) return null;
  return (
    <button type="button" className="result-key" title="Go to this field" onClick={() => onShow(position)}>
      line {position.line}
    </button>
  );
}
