// Line icons. Each has a text label beside it or on its control, so screen readers skip them.

const PATHS = {
  brand: "M8 2a4.6 4.6 0 1 0 .01 0M8 2v9.2M4 4.3l8 4.6M12 4.3 4 8.9M1.2 14.2c1.3-1.3 2.7-1.3 4 0s2.7 1.3 4 0 2.7-1.3 4 0",
  overview: "M1.5 10.5h3l2-6 3 9 2-6h3",
  topics: "M2 3.5h12M2 8h12M2 12.5h7",
  schemas: "M3 1.5h7l3 3v10H3zM5.5 7h1M8.5 7h2M5.5 10.5h1M8.5 10.5h2",
  groups: "M2 4h8.5M2 8h5M2 12h7.5M13 2.5v11",
  pipelines: "M3.5 1.5h9v4h-9zM3.5 10.5h9v4h-9zM8 5.5v5",
  processors: "M1.5 4h3.5l3 4 3-4h3.5M8 8v6",
  transactions: "M4.5 2.5H2v11h2.5M11.5 2.5H14v11h-2.5M5.3 8.2l2 2 3.5-4.2",
  brokers: "M2 2.5h12V7H2zM2 9h12v4.5H2zM4.7 4.75h.01M4.7 11.25h.01",
  user: "M8 2.2a2.8 2.8 0 1 0 .01 0M2.5 14c.5-2.8 2.7-4 5.5-4s5 1.2 5.5 4",
  theme: "M8 2.5a5.5 5.5 0 1 0 .01 0M8.5 3v10M9.7 3v10M10.9 4v8M12.1 5v6",
  find: "M7 2.5a4.5 4.5 0 1 0 .01 0M10.4 10.4 14 14",
  copy: "M5.5 5.5h8v8h-8zM10.5 3.5v-1h-8v8h1",
  close: "m3.5 3.5 9 9M12.5 3.5l-9 9",
  up: "m4 10 4-4 4 4",
  down: "m4 6 4 4 4-4",
  stop: "M4 4h8v8H4z",
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg className="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
