// The pages for an unknown URL and for a page that throws.
import { Link } from "@tanstack/react-router";
import { PageHead } from "../parts/Head";
import { Fault } from "../parts/Notice";

export function MissingPage() {
  return (
    <>
      <PageHead title="Page not found" summary="The link may be incomplete, or from another version of Millstream." />
      <Link to="/" className="button">
        Go to the overview
      </Link>
    </>
  );
}

/** Reloading also helps after an upgrade, when the node no longer has the scripts that this page asks for. */
export function BrokenPage({ error }: { error: unknown }) {
  return <Fault error={error} title="Could not display this page" onRetry={() => location.reload()} />;
}
