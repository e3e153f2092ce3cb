// The headers of the open message, as text or as bytes.
import { Fragment, useState } from "react";
import { bytesOfBase64, type RecordHeader } from "../api/records";
import { useZone } from "../parts/zone";
import { formatTime, isDate, parseMillis } from "../time";
import { hexDigits } from "./hex";
import { ExactText } from "./PayloadText";

/** Processors write these headers in milliseconds. */
const TIME_HEADERS = new Set(["window.start", "window.end"]);
/** A binary number is often valid UTF-8. Control characters other than whitespace and color codes give it away. */
// oxlint-disable-next-line no-control-regex
const BINARY = /[^\P{Cc}\t\n\r\x1b]/u;

export function HeaderList({ headers, hit }: { headers: RecordHeader[]; hit: RegExp | null }) {
  const [isHex, setHex] = useState(false);

  return (
    <>
      <div className="part">
        <h3>Headers</h3>
        <span className="quiet">{headers.length === 0 && "none"}</span>
        {headers.length > 0 && (
          <button type="button" className="button bare" aria-pressed={isHex} onClick={() => setHex(!isHex)}>
            Hex <span className="hidden">headers</span>
          </button>
        )}
      </div>
      <dl className="facts">
        {headers.map((header, index) => (
          // Header names are not unique.
          // oxlint-disable-next-line react/no-array-index-key
          <Fragment key={index}>
            <dt>
              <ExactText text={header.name} hit={hit} />
            </dt>
            <dd className="mono">
              <HeaderValue header={header} hit={hit} isHex={isHex} />
              {TIME_HEADERS.has(header.name) && <HeaderTime value={header.value} />}
            </dd>
          </Fragment>
        ))}
      </dl>
    </>
  );
}

function HeaderValue({ header: { value, isBase64 }, hit, isHex }: { header: RecordHeader; hit: RegExp | null; isHex: boolean }) {
  if (!value) return <i className="quiet">{value === null ? "null" : "empty"}</i>;

  const isBinary = isBase64 || BINARY.test(value);
  if (!isBinary && !isHex) return <ExactText text={value} hit={hit} isBlock />;

  const bytes = isBase64 ? bytesOfBase64(value) : new TextEncoder().encode(value);
  const integer = isBinary ? integerOfBytes(bytes) : null;
  return (
    <>
      <i className="quiet">hex</i> {hexDigits(bytes)}
      {integer !== null && <span className="quiet"> ({integer} as an integer)</span>}
    </>
  );
}

/** Kafka's serializers write signed big-endian integers. */
function integerOfBytes(bytes: Uint8Array): number | bigint | null {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  if (bytes.length === 4) return view.getInt32(0);
  return bytes.length === 8 ? view.getBigInt64(0) : null;
}

function HeaderTime({ value }: { value: string | null }) {
  const [zone] = useZone();
  const millis = parseMillis(value);
  return millis !== null && isDate(millis) && <span className="quiet"> ({formatTime(millis, zone)})</span>;
}
