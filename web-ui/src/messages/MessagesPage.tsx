// The Messages tab of a topic: a paged list or the live view. All selections are stored in the URL.
import { useQuery } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { useCallback, useState } from "react";
import { useZone } from "../parts/zone";
import { Loading } from "../parts/Notice";
import { topicQuery } from "../topics/queries";
import { LiveMessages } from "./LiveMessages";
import { MessageDetail } from "./MessageDetail";
import styles from "./Messages.module.css";
import { MessageTools } from "./MessageTools";
import { PagedMessages } from "./PagedMessages";
import { ProduceForm } from "./ProduceForm";
import type { MessagesSearch } from "./search";

const route = getRouteApi("/topics/$topic/messages");

export function MessagesPage() {
  const { topic } = route.useParams();
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const [zone] = useZone();
  const [isProducing, setProducing] = useState(false);
  const { data: detail } = useQuery(topicQuery(topic));

  const change = useCallback(
    (part: Partial<MessagesSearch>) =>
      void navigate({ search: (before) => ({ ...before, ...part }), resetScroll: false }),
    [navigate],
  );
  const open = useCallback((id: string) => change({ open: id }), [change]);
  const close = useCallback(() => change({ open: undefined }), [change]);

  if (detail === undefined) return <Loading what="the topic" />;
  const view = { topic, search, zone, onOpen: open };
  return (
    <>
      <div className="row">
        <MessageTools
          // Reset the inputs when the URL's start position changes.
          key={`${topic} ${search.from} ${zone}`}
          search={search}
          partitions={detail.partitions.map(({ partition }) => partition)}
          zone={zone}
          onChange={change}
        />
        <button type="button" className="push" onClick={() => setProducing(true)}>
          Produce
        </button>
      </div>
      <div className={styles.split} data-open={search.open !== undefined}>
        <div>
          {search.from === "live" ? <LiveMessages key={`${topic} ${search.partition} ${search.format}`} {...view} /> : <PagedMessages {...view} detail={detail} />}
        </div>
        {search.open !== undefined && (
          <MessageDetail
            topic={topic}
            open={search.open}
            format={search.format ?? "auto"}
            zone={zone}
            onFormat={(format) => change({ format: format === "auto" ? undefined : format })}
            onClose={close}
          />
        )}
      </div>
      {isProducing && (
        <ProduceForm
          topic={topic}
          partitions={detail.partitions.map(({ partition }) => partition)}
          onClose={() => setProducing(false)}
        />
      )}
    </>
  );
}
