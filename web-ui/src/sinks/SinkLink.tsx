// A link to a sink.
import { Link } from "@tanstack/react-router";

export function SinkLink({ sink, className = "wrap" }: { sink: string; className?: string }) {
  return (
    <Link to="/sinks/$sink" params={{ sink }} className={className}>
      {sink}
    </Link>
  );
}
