// What is shown in place of the table: how to write the first message, or why none is selected.
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { topicUrl } from "../api/records";
import { useBootstrap } from "../brokers/queries";
import { shellWord, Starts } from "../parts/Copy";
import { Section } from "../parts/Head";
import { Empty } from "../parts/Notice";
import { useMessagesRoute } from "./route";
import { FIRST_PAGE, isFiltered, type MessagesSearch, PERIODS, startOf } from "./search";

export function EmptyTopic({ wasWritten }: { wasWritten: boolean }) {
  const { topic, replace } = useMessagesRoute();
  const bootstrap = useBootstrap();
  const curl = [
    `curl ${shellWord(topicUrl(topic, "records"))}`,
    "-H 'content-type: application/json'",
    `-d '{"records":[{"key":"a","value":{"n":1}}]}'`,
  ];
  const importButton = (
    <Needs right="Write" on={ofTopic(topic)}>
      <button type="button" className="button" onClick={() => replace({ dialog: "import" })}>
        Import
      </button>
    </Needs>
  );
  return (
    <Section
      title={wasWritten ? "No messages left" : "No messages yet"}
      summary={`${wasWritten ? "All messages have expired or were deleted. " : ""}New messages appear here automatically.`}
    >
      <Starts
        starts={[
          { title: "Produce over HTTP", text: "One message with a key and a JSON value.", command: curl.join(" \\\n  ") },
          {
            title: "Produce with a Kafka client",
            text: "This example uses kcat.",
            command: `echo hello | kcat -P -b ${shellWord(bootstrap)} -t ${shellWord(topic)}`,
          },
          { title: "Import a file", text: "CSV, JSON, a log, or a download from another topic.", action: importButton },
        ]}
      />
    </Section>
  );
}

export function NoMessages({ isPartial }: { isPartial: boolean }) {
  const { search, change } = useMessagesRoute();
  const isNarrowed = isFiltered(search) || (search.within ?? search.partition) !== undefined;
  const clear = () => change({ ...FIRST_PAGE, text: undefined, filter: undefined, within: undefined, partition: undefined });
  return (
    <Empty onClear={isNarrowed ? clear : undefined}>{isPartial ? "No messages are available now." : describe(search)}</Empty>
  );
}

function describe(search: MessagesSearch): string {
  const [start, argument] = startOf(search.from);
  const isFirstPage = search.cursor === undefined && search.back === undefined;
  const words = [
    isFirstPage ? "No" : "No more",
    isFiltered(search) ? "matching messages" : "messages",
    search.partition !== undefined && `in partition ${search.partition}`,
    isFirstPage && start === "offset" && `at offset ${argument} or later`,
    isFirstPage && start === "time" && "at this time or later",
    search.within !== undefined && `within the ${PERIODS[search.within].label}`,
  ];
  return `${words.filter(Boolean).join(" ")}.`;
}
