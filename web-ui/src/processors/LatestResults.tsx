// The latest results on a processor's Status tab: bars for windows that all keys share, and otherwise a list.
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { Section } from "../parts/Head";
import { Loading } from "../parts/Notice";
import { type Column, Rows } from "../parts/Rows";
import { StreamBadge } from "../parts/StreamBadge";
import { Time } from "../parts/Time";
import { useProcessor } from "./current";
import { Excerpt } from "./Excerpt";
import { type Followed, FollowedResults } from "./FollowedResults";
import { hasWindows, shapeOf, stepOf } from "./kinds";
import { LatestWindows } from "./LatestWindows";
import { NoResults } from "./NoResults";
import type { Task } from "./queries";
import { searchSelector, type WindowResult } from "./results";

/** These bound both the records read when the page opens and the results kept, for the bars and for the list. */
const LATEST_RESULTS_MAX = 10_000;
const LISTED_RESULTS_MAX = 1000;
const ROWS_MAX = 8;

export function LatestResults({ tasks }: { tasks: Task[] }) {
  const processor = useProcessor();
  const { output } = processor;
  const [shape, stepMs] = [shapeOf(processor), stepOf(processor)];
  const limit = stepMs === undefined ? LISTED_RESULTS_MAX : LATEST_RESULTS_MAX;
  return (
    <FollowedResults key={`${output} ${shape}`} topic={output} shape={shape} windowsMax={limit} backlogMax={limit}>
      {(followed) => {
        const { results, isCaughtUp } = followed.view;
        if (results.length === 0) return isCaughtUp ? <NoResults processor={processor} /> : <Loading what="the results" />;
        return stepMs === undefined ? <List {...followed} /> : <LatestWindows {...followed} tasks={tasks} stepMs={stepMs} />;
      }}
    </FollowedResults>
  );
}

function List({ view, state }: Followed) {
  const processor = useProcessor();
  const [select] = useState(() => searchSelector({}));
  const columns: Column<WindowResult>[] = [
    { header: "Key", className: "w20 wrap", cell: ({ key }) => key || "(empty)" },
    {
      header: hasWindows(shapeOf(processor)) ? "Window start" : "Time",
      className: "fit under",
      cell: ({ start }) => <Time millis={start} />,
    },
    { header: "Value", className: "full", cell: ({ value }) => <Excerpt record={{ value, truncated: false }} /> },
  ];
  return (
    <Section title="Latest results" summary={state.phase !== "open" && <StreamBadge state={state} />}>
      <Rows
        label="Latest results, newest first"
        columns={columns}
        rows={select(view).slice(0, ROWS_MAX)}
        rowKey={({ id }) => id}
        marks={({ key }) => ({ "data-latest-key": key })}
      />
      <p className="footnote">
        <Link to="/processors/$processor/results" params={{ processor: processor.name }}>
          All results
        </Link>
      </p>
    </Section>
  );
}
