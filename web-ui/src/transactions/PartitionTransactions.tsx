// The dialog that lists the open transactions of one partition, and aborts a hanging one.
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { formatCount } from "../format";
import { ActionDialog } from "../parts/ActionDialog";
import { Dialog } from "../parts/Dialog";
import { Empty, Note, QueryState } from "../parts/Notice";
import { Holder } from "./Holder";
import { abortHanging, openTransactionsQuery } from "./requests";
import type { OpenTransaction } from "./status";

interface PartitionTransactionsProps {
  topic: string;
  partition: number;
  onClose: () => void;
}

export function PartitionTransactions({ topic, partition, onClose }: PartitionTransactionsProps) {
  const query = useQuery(openTransactionsQuery(topic, partition));
  const [aborting, setAborting] = useState<OpenTransaction>();
  if (aborting !== undefined) {
    const { start_offset: offset, producer_id: producer } = aborting;
    return (
      <ActionDialog
        title="Abort transaction"
        failure="Could not abort the transaction"
        isDangerous
        request={() => abortHanging(topic, partition, offset)}
        onClose={() => setAborting(undefined)}
      >
        <p>
          This discards the messages of producer {producer} from offset {formatCount(offset)} on, in partition {partition} only. It
          cannot be undone. Readers of committed messages then pass the transaction.
        </p>
      </ActionDialog>
    );
  }
  const abortButton = (transaction: OpenTransaction) => (
    <button type="button" className="button" onClick={() => setAborting(transaction)}>
      Abort
    </button>
  );
  return (
    <Dialog title={`Open transactions in partition ${partition}`} onClose={onClose}>
      <p>Readers of committed messages wait at the start of the oldest open transaction.</p>
      <QueryState query={query} what="the transactions" />
      {query.data?.length === 0 && <Empty>No transaction is open now.</Empty>}
      {query.data?.map((transaction) => (
        <Note key={transaction.producer_id} action={transaction.status === "hanging" && abortButton(transaction)}>
          <Holder transaction={transaction} />
        </Note>
      ))}
    </Dialog>
  );
}
