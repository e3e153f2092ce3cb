// The open message. It is fetched by partition and offset, so a link to it works from any page of the list.
import { useQuery } from "@tanstack/react-query";
import { memo } from "react";
import { ofTopic } from "../access/identity";
import { Needs } from "../access/Needs";
import { formatParameters, recordUrl } from "../api/records";
import { formatAgo, formatCount } from "../format";
import { CopyButton, shellWord } from "../parts/Copy";
import { Icon } from "../parts/Icon";
import { QueryState } from "../parts/Notice";
import { useZone } from "../parts/zone";
import { stringifySearch } from "../search";
import { formatTime, isDate } from "../time";
import { HeaderList } from "./HeaderList";
import { PayloadBlock } from "./PayloadBlock";
import { recordQuery } from "./queries";
import { useMessagesRoute } from "./route";

interface MessageProps {
  /** `partition:offset`. */
  id: string;
  hit: RegExp | null;
}

interface MessageDetailProps extends MessageProps {
  onPrevious?: () => void;
  onNext?: () => void;
  onClose: () => void;
}

export function MessageDetail({ id, hit, onPrevious, onNext, onClose }: MessageDetailProps) {
  const [partition, offset] = id.split(":");
  const buttons = [
    ["up", "Previous message", "k", onPrevious],
    ["down", "Next message", "j", onNext],
    ["close", "Close the message", "Esc", onClose],
  ] as const;
  return (
    <article className="detail" aria-label="Message">
      <header>
        <h2>
          Offset {formatCount(Number(offset))} <span className="quiet">in partition {partition}</span>
        </h2>
        {buttons.map(([icon, label, key, action]) => (
          <button
            key={icon}
            type="button"
            className="button bare"
            aria-label={label}
            title={`${label} (${key})`}
            disabled={!action}
            onClick={action}
          >
            <Icon name={icon} />
          </button>
        ))}
      </header>
      <Contents key={id} id={id} hit={hit} />
    </article>
  );
}

// Memoized, because the list renders again with every step of a search or stream.
const Contents = memo(function Contents({ id, hit }: MessageProps) {
  const { topic, search, format, replace } = useMessagesRoute();
  const { isolation_level } = search;
  const [zone] = useZone();
  const query = useQuery(recordQuery(topic, id, format, isolation_level));
  const stored = useQuery(recordQuery(topic, id, "base64", isolation_level)).data?.row;
  if (query.data === undefined) return <QueryState query={query} what="the message" />;

  const { json, row } = query.data;
  const link = () =>
    new URL(stringifySearch({ ...search, from: search.from === "live" ? undefined : search.from }), window.location.href).href;
  return (
    <>
      <p className="quiet" title={`${row.timestamp} ms`}>
        {formatTime(row.timestamp, zone)},{" "}
        {isDate(row.timestamp) ? formatAgo(Number(row.timestamp), query.dataUpdatedAt) : "outside the supported date range"}
      </p>
      <PayloadBlock name="key" payload={row.key} stored={stored?.key.text} hit={hit} />
      <PayloadBlock name="value" payload={row.value} stored={stored?.value.text} hit={hit} />
      <HeaderList headers={row.headers} hit={hit} />
      <footer>
        <CopyButton text={link}>Copy link</CopyButton>
        <CopyButton text={json}>Copy as JSON</CopyButton>
        <CopyButton text={`curl ${shellWord(recordUrl(topic, id, { ...((search.format ?? row.key.schema ?? row.value.schema) && formatParameters(format)), isolation_level }))}`}>
          Copy as curl
        </CopyButton>
        <Needs right="Write" on={ofTopic(topic)}>
          <button type="button" className="button" onClick={() => replace({ dialog: "produce-again" })}>
            Produce again
          </button>
        </Needs>
        {row.value.kind !== "null" && (
          <a
            className="button"
            href={recordUrl(topic, id, { raw: "value", isolation_level })}
            download={`${topic}-${row.partition}-${row.offset}.bin`}
          >
            Download value
          </a>
        )}
      </footer>
    </>
  );
});
