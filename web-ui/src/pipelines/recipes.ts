// Texts to start a new pipeline from. fitting.ts replaces the topic `orders` and the fields `total`, `country` and `customer`.

export interface Recipe {
  id: string;
  title: string;
  text: string;
}

export const RECIPES: [Recipe, ...Recipe[]] = [
  {
    id: "count",
    title: "Count per minute",
    text: `# Replace the topics and fields with your own.
from: orders
idle_after: 10s
steps:
  - key: value.country
  - aggregate:
      name: per-minute
      window: { type: tumbling, size: 1m, grace: 10s }
      emit: update
      fields:
        orders: count()
        revenue: sum(value.total)
to: orders-per-minute
`,
  },
  {
    id: "daily",
    title: "Daily totals",
    text: `# At the end of a file, "Close windows" on the pipeline's page writes the last day.
from: orders
steps:
  - key: value.country
  - aggregate:
      name: per-day
      window: { type: calendar, unit: day, time_zone: UTC }
      emit: final
      fields:
        orders: count()
        revenue: sum(value.total)
to: orders-per-day
`,
  },
  {
    id: "top",
    title: "Top ten",
    text: `# Lists the ten largest orders of each key, largest first.
from: orders
steps:
  - key: value.country
  - aggregate:
      name: top-ten
      window: { type: global }
      fields:
        largest: top(10, value.total, value)
to: top-orders
`,
  },
  {
    id: "table",
    title: "Totals of a changing table",
    text: `# A record replaces the row of its key, and a tombstone deletes it.
from: orders
steps:
  - table: {}
  - key: value.country
  - aggregate:
      name: totals
      window: { type: global }
      fields:
        rows: count()
        total: sum(value.total)
to: order-totals
`,
  },
  {
    id: "route",
    title: "Filter and route",
    text: `# Large orders leave at the route. The others reach the output.
from: orders
steps:
  - filter: value.total > 0
  - route:
      - when: value.total >= 1000
        to: large-orders
to: small-orders
`,
  },
  {
    id: "enrich",
    title: "Enrich",
    text: `# The topic of a lookup is compacted, and has one record for each key.
from: orders
steps:
  - lookup:
      topic: countries
      key: value.country
      as: country_details
to: enriched-orders
`,
  },
  {
    id: "sessions",
    title: "Sessions",
    text: `# A customer's session ends after 30 minutes without an order.
from: orders
idle_after: 1m
steps:
  - key: value.customer
  - aggregate:
      name: visits
      window: { type: session, gap: 30m }
      emit: final
      fields:
        orders: count()
        spent: sum(value.total)
to: customer-sessions
`,
  },
  {
    id: "dedupe",
    title: "Remove duplicates",
    text: `# Keeps the first order with each id within an hour.
from: orders
steps:
  - dedupe:
      by: value.id
      within: 1h
to: unique-orders
`,
  },
  {
    id: "delay",
    title: "Delay records",
    text: `# Passes each order on a day after it was written.
from: orders
steps:
  - delay:
      until: timestamp + duration("24h")
to: orders-to-follow-up
`,
  },
  {
    id: "alert",
    title: "Alert on a threshold",
    text: `# Reports customers with more than ten orders in five minutes.
from: orders
idle_after: 10s
steps:
  - key: value.customer
  - aggregate:
      name: recent
      window: { type: tumbling, size: 5m }
      emit: final
      fields:
        orders: count()
  - filter: value.orders > 10
to: order-alerts
`,
  },
  {
    id: "script",
    title: "Script",
    text: `# The result is the new value. Return nothing to drop the record.
from: orders
steps:
  - script: |
      export default (record) => {
        const amount = record.value.total;
        console.log("amount:", amount);

        return { ...record.value, large: amount >= 100 };
      };
to: labeled-orders
`,
  },
  {
    id: "script-state",
    title: "Script with state",
    text: `# Each key has its own state, which is at first an empty object.
from: orders
steps:
  - key: value.customer
  - script:
      name: change
      state: true
      code: |
        export default (record, state) => {
          const amount = record.value.total;
          const change = amount - (state.previous ?? amount);
          state.previous = amount;

          return { ...record.value, change };
        };
to: order-changes
`,
  },
  {
    id: "aggregator",
    title: "Aggregator in JavaScript",
    text: `# Computes a result for each key and day. Try console.log anywhere.
from: orders
steps:
  - key: value.country
  - aggregate:
      name: mean
      window: { type: calendar, unit: day, time_zone: UTC }
      emit: update
      code: |
        import { aggregator } from "millstream";

        export default aggregator({
          name: "mean",
          // Takes from a record what fold needs.
          read: (row) => row.json().total,
          // A window starts with this.
          begin: () => ({ count: 0, sum: 0 }),
          // Adds one record to its window.
          fold: ({ count, sum }, amount) => {
            if (amount == null) return { count, sum };
            return { count: count + 1, sum: sum + amount };
          },
          // Combines two parts of a window.
          merge: (left, right) => ({
            count: left.count + right.count,
            sum: left.sum + right.sum,
          }),
          // Writes the window's result. Its key is bytes: see toText.
          fire: (window, { count, sum }, output) => {
            const result = { mean: sum / count, count };
            output.emit(window.key, JSON.stringify(result));
          },
        });
to: order-means
`,
  },
];
