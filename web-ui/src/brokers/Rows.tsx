// A table that scrolls inside its own box.
import type { ReactNode } from "react";
import styles from "./Brokers.module.css";

export function Rows({ label, headers, children }: { label: string; headers: string[]; children: ReactNode }) {
  return (
    <div className="scroll" tabIndex={0} role="region" aria-label={label}>
      <table className={styles.rows}>
        <thead>
          <tr>
            {headers.map((header) => (
              <th key={header} scope="col">
                {header}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}
