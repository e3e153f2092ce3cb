// Says that open transactions hide the newest messages. It is plain text, because a busy producer always has one open.
import { Link } from "@tanstack/react-router";
import { formatQuantity } from "../format";
import { useMessagesRoute } from "./route";

export function HeldBack({ partitions }: { partitions: number[] }) {
  const { topic } = useMessagesRoute();
  const [first] = partitions;
  if (first === undefined) return null;
  const isOne = partitions.length === 1;
  return (
    <p className="quiet" data-held-back-partitions={partitions.join()}>
      The newest messages of {isOne ? `partition ${first}` : formatQuantity(partitions.length, "partition")} wait for an{" "}
      <Link to="/topics/$topic/partitions" params={{ topic }} search={{ transactions: isOne ? first : undefined }}>
        open transaction
      </Link>
      .
    </p>
  );
}
