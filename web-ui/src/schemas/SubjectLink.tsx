// A link to a subject, or to one of its versions. A worker has no such page, and shows only the text.
import { Link } from "@tanstack/react-router";
import { NAMES_WITHOUT_URL } from "../parts/Links";
import { useRegistry } from "./queries";

export function SubjectLink({ subject, version, className = "wrap" }: { subject: string; version?: number; className?: string }) {
  const text = version === undefined ? subject : `${subject}, version ${version}`;
  if (!useRegistry().isServed || NAMES_WITHOUT_URL.has(subject)) return text;
  return (
    <Link to="/schemas/$subject" params={{ subject }} search={{ version }} className={className}>
      {text}
    </Link>
  );
}
