// Links to a topic, to one of its messages, and to a pipeline.
import { Link } from "@tanstack/react-router";
import { Fragment, type ReactNode } from "react";
import { formatCount } from "../format";

/** Browsers remove these segments from a path, even if they are escaped. */
export const NAMES_WITHOUT_URL = new Set(["", ".", ".."]);

export function TopicLink({ topic, className = "wrap" }: { topic: string; className?: string }) {
  return (
    <Link to="/topics/$topic/messages" params={{ topic }} className={className}>
      {topic}
    </Link>
  );
}

export function PipelineLink({ pipeline, className = "wrap" }: { pipeline: string; className?: string }) {
  return (
    <Link to="/pipelines/$pipeline" params={{ pipeline }} className={className}>
      {pipeline}
    </Link>
  );
}

interface MessageLinkProps {
  at: { topic: string; partition: number; offset: number };
  children?: ReactNode;
}

export function MessageLink({ at: { topic, partition, offset }, children }: MessageLinkProps) {
  return (
    <Link
      to="/topics/$topic/messages"
      params={{ topic }}
      search={{ partition, from: `offset:${offset}`, open: `${partition}:${offset}` }}
    >
      {children ?? `partition ${partition}, offset ${formatCount(offset)}`}
    </Link>
  );
}

/** Renders each name, with commas between them. */
export function NameList({ names, children }: { names: string[]; children: (name: string) => ReactNode }) {
  return names.map((name, index) => (
    <Fragment key={name}>
      {index > 0 && ", "}
      {children(name)}
    </Fragment>
  ));
}
