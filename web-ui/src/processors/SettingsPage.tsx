// The Settings tab of a processor: its deployment, and the actions that upgrade, replay or delete it.
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";
import { ofProcessor } from "../access/identity";
import { Needs } from "../access/Needs";
import { api, responseBody } from "../api/client";
import { formatBytes, formatDuration } from "../format";
import { Check } from "../parts/Controls";
import { Section } from "../parts/Head";
import { TopicLink } from "../parts/Links";
import { Time } from "../parts/Time";
import { TypedConfirmation } from "../parts/TypedConfirmation";
import { SubjectLink } from "../schemas/SubjectLink";
import { parseMillis } from "../time";
import { useProcessor } from "./current";
import { emitText, guaranteeText, operationText, timeText } from "./describe";
import { ConfigFacts, ModuleLink } from "./Parameters";
import { type Processor, processorStatsQuery } from "./queries";
import { Replay } from "./Replay";
import { Rollback } from "./Rollback";
import { Shadow } from "./Shadow";

export function SettingsPage() {
  const processor = useProcessor();
  if (!isIndependent(processor)) return <Deployment processor={processor} />;
  return (
    <>
      <Deployment processor={processor} />
      <Rollback />
      <Shadow />
      <Replay />
    </>
  );
}

/** A shadow is changed through its processor, and a pipeline's processor through the pipeline. */
function isIndependent({ shadow_of: primary, pipeline }: Processor): boolean {
  return primary === undefined && !pipeline;
}

function Deployment({ processor }: { processor: Processor }) {
  const [isDeleting, setDeleting] = useState(false);
  const action = (
    <Needs right="Alter" on={ofProcessor(processor.name)}>
      <button type="button" className="button" onClick={() => setDeleting(true)}>
        Delete processor
      </button>
    </Needs>
  );
  return (
    <Section title="Deployment" actions={isIndependent(processor) && action}>
      <dl className="facts settings">
        <TopicFacts processor={processor} />
        <OperationFacts processor={processor} />
        <ConfigFacts config={processor.config} />
      </dl>
      {isDeleting && <DeleteProcessor name={processor.name} onClose={() => setDeleting(false)} />}
    </Section>
  );
}

/** An entry of a `dl`, left out if it has no value. */
function Fact({ name, children }: { name: string; children: ReactNode }) {
  if (!children) return null;
  return (
    <>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </>
  );
}

function TopicFacts({ processor }: { processor: Processor }) {
  const link = (topic: string | undefined) => topic && <TopicLink topic={topic} />;
  const startTime = parseMillis(/^time:(.*)/.exec(processor.from)?.[1]);
  return (
    <>
      <Fact name="Input">
        {link(processor.input)} from {startTime === null ? processor.from.replace(":", " ") : <Time millis={startTime} />}
      </Fact>
      <Fact name="Right side">{link(processor.join?.with)}</Fact>
      <Fact name="Input format">{!processor.pipeline && processor.input_format}</Fact>
      <Fact name="Topic plugins">{processor.topic_plugins ? "applied" : "ignored"}</Fact>
      <Fact name="Output">{link(processor.output)}</Fact>
      {processor.output_subject !== undefined && (
        <Fact name="Output subject">
          <SubjectLink subject={processor.output_subject} />, schema id {processor.output_schema_id}
        </Fact>
      )}
      {processor.extra_outputs?.map((topic, index) => (
        <Fact key={topic} name={`Output ${index + 1}`}>
          {link(topic)}
        </Fact>
      ))}
      <Fact name="Late records">{link(processor.late_topic)}</Fact>
      <Fact name="Dead letters">{link(processor.dead_letter_topic)}</Fact>
      <Fact name="Changelog">{link(processor.changelog_topic)}</Fact>
    </>
  );
}

function OperationFacts({ processor }: { processor: Processor }) {
  const { kind, module, stores, idle_after_ms: idle, max_future_ms: maxFuture } = processor;
  return (
    <>
      <Fact name="Kind">{kind}</Fact>
      <Fact name={kind === "aggregate" ? "Window" : "Operation"}>{kind !== "transform" && operationText(processor)}</Fact>
      <Fact name="Emits">{emitText(processor)}</Fact>
      <Fact name="Event time">{!processor.pipeline && timeText(processor)}</Fact>
      <Fact name="Idle after">{idle && formatDuration(idle)}</Fact>
      <Fact name="Future event time limit">{maxFuture === null ? "none" : formatDuration(maxFuture)}</Fact>
      <Fact name="Guarantee">{guaranteeText(processor)}</Fact>
      <Fact name="Commits">
        within {formatDuration(processor.commit_interval_ms)}, or after {formatBytes(processor.commit_bytes)} of changes
      </Fact>
      <Fact name="Stores">{stores.join(", ")}</Fact>
      <Fact name="Memory for state">{stores.length > 0 && `${formatBytes(processor.cache_bytes)} per task`}</Fact>
      <Fact name="Module">{module && <ModuleLink digest={module} />}</Fact>
      <Fact name="Call time">{processor.call_time_ms && formatDuration(processor.call_time_ms)}</Fact>
      <Fact name="Memory of the module">{processor.memory_bytes && formatBytes(processor.memory_bytes)}</Fact>
    </>
  );
}

function DeleteProcessor({ name, onClose }: { name: string; onClose: () => void }) {
  const [keepsState, setKeepsState] = useState(false);
  const queries = useQueryClient();
  const navigate = useNavigate();
  const hasShadow = useQuery(processorStatsQuery).data?.processors.some(({ processor }) => processor.shadow_of === name);
  const deleting = useMutation({
    mutationFn: () =>
      responseBody(api.DELETE("/api/v1/processors/{name}", { params: { path: { name }, query: { keep_state: keepsState } } })),
    onSuccess: async () => {
      await navigate({ to: "/processors" });
      queries.removeQueries({ queryKey: ["processor", name] });
      await queries.invalidateQueries();
    },
  });
  return (
    <TypedConfirmation
      title="Delete processor"
      name={name}
      action="Delete processor"
      failure="Could not delete the processor"
      error={deleting.error}
      isPending={deleting.isPending}
      details={<Check label="Keep the state" checked={keepsState} onChange={setKeepsState} />}
      onConfirm={() => deleting.mutate()}
      onClose={onClose}
    >
      This stops the processor{!keepsState && " and deletes its state"}. Results and dead letters are kept.
      {hasShadow && " Its shadow is deleted with all of the shadow's topics."}
    </TypedConfirmation>
  );
}
