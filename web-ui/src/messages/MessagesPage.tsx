// The Messages tab of a topic: a paged list or the live view. All selections are stored in the URL.
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { FileImport } from "../import/FileImport";
import { Loading } from "../parts/Notice";
import { useRegistry } from "../schemas/queries";
import { topicQuery } from "../topics/queries";
import { LiveMessages } from "./LiveMessages";
import { MessageTools } from "./MessageTools";
import { PagedMessages } from "./PagedMessages";
import { logsOf } from "./paging";
import { ProduceAgainDialog, ProduceDialog } from "./ProduceForm";
import { useMessagesRoute } from "./route";

export function MessagesPage() {
  const { topic, search, format, closeDialog } = useMessagesRoute();
  const { partition, within, text, filter, isolation_level, dialog, open } = search;
  const { data: detail } = useQuery(topicQuery(topic));
  // A phone hides the less common controls, but never one that is in effect when a link is opened.
  const [showsOptions, setShowsOptions] = useState((partition ?? within ?? search.format ?? isolation_level) !== undefined);
  const { isKnown } = useRegistry();

  if (detail === undefined || !isKnown) return <Loading what="the topic" />;
  const partitionCount = detail.partitions.length;
  const logs = logsOf(detail, search);
  return (
    <div key={topic} className={showsOptions ? undefined : "few-options"}>
      <MessageTools partitionCount={partitionCount} showsOptions={showsOptions} onShowOptions={setShowsOptions} />
      {search.from === "live" ? (
        <LiveMessages key={JSON.stringify([partition, format, text, filter, isolation_level])} heldBack={logs.heldBack} />
      ) : (
        <PagedMessages logs={logs} />
      )}
      {dialog === "produce" && <ProduceDialog partitionCount={partitionCount} />}
      {dialog === "produce-again" && open !== undefined && <ProduceAgainDialog id={open} partitionCount={partitionCount} />}
      <FileImport topic={topic} isOpen={dialog === "import"} onClose={closeDialog} />
    </div>
  );
}
