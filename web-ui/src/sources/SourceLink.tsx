// A link to a source.
import { Link } from "@tanstack/react-router";

export function SourceLink({ source, className = "wrap" }: { source: string; className?: string }) {
  return (
    <Link to="/sources/$source" params={{ source }} className={className}>
      {source}
    </Link>
  );
}
