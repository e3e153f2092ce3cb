// A table with a column for each broker. Several of them line up below each other.
import type { CSSProperties, ReactNode } from "react";
import type { BrokerNode } from "./status";

export function BrokerColumns({ label, brokers, children }: { label: string; brokers: BrokerNode[]; children: ReactNode }) {
  return (
    <div className="scroll" tabIndex={0} role="region" aria-label={label}>
      <table className="nodes" style={{ "--columns": brokers.length } as CSSProperties}>
        <thead>
          <tr>
            <td />
            {brokers.map(({ id }) => (
              <th key={id} scope="col">
                Broker {id}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}
