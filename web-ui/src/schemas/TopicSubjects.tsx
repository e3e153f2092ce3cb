// Names the subjects of a topic in its summary.
import { useQuery } from "@tanstack/react-query";
import { NameList } from "../parts/Links";
import { fetchTopicSubjects, useRegistry } from "./queries";
import { SubjectLink } from "./SubjectLink";

export function TopicSubjects({ topic }: { topic: string }) {
  const { isKnown, isServed } = useRegistry();
  const { data } = useQuery({
    queryKey: ["subjects", "of", topic],
    queryFn: ({ signal }) => fetchTopicSubjects(topic, signal),
    enabled: isKnown && isServed,
  });
  const names = [data?.key, data?.value].flatMap((subject) => subject?.name ?? []);
  if (names.length === 0) return null;
  return (
    <>
      {names.length === 1 ? "Schema: " : "Schemas: "}
      <NameList names={names}>{(name) => <SubjectLink subject={name} />}</NameList>.{" "}
    </>
  );
}
