// The pages of the navigation bar. `g` and then `key` opens one.

export const PAGES = [
  { area: "overview", name: "Overview", to: "/", key: "o" },
  { area: "topics", name: "Topics", to: "/topics", key: "t" },
  { area: "schemas", name: "Schemas", to: "/schemas", key: "s" },
  { area: "groups", name: "Groups", to: "/groups", key: "g" },
  { area: "pipelines", name: "Pipelines", to: "/pipelines", key: "l" },
  { area: "processors", name: "Processors", to: "/processors", key: "p" },
  { area: "transactions", name: "Transactions", to: "/transactions", key: "x" },
  { area: "brokers", name: "Brokers", to: "/brokers", key: "b" },
] as const;
