// Plots one numeric field of one key across its windows. The results table has the same data for screen readers.
import { useEffect, useMemo, useRef, useState } from "react";
import type uPlot from "uplot";
import { numbersOf } from "../json/text";
import { useColorScheme } from "../parts/settings";
import { formatQuantity, type Zone } from "../time";
import styles from "./Chart.module.css";
import { byWindow, type WindowResult } from "./results";
import { axisRange, seriesOf } from "./series";

const HEIGHT = 240;
/** Pixel sizes that fit the value axis to its longest label. */
const LABEL_CHAR_WIDTH = 8;
const AXIS_PADDING = 24;

interface ChartProps {
  resultKey: string;
  results: WindowResult[];
  field: string | undefined;
  zone: Zone;
  onField: (field: string) => void;
  onClose: () => void;
}

export function Chart({ resultKey, results, field, zone, onField, onClose }: ChartProps) {
  const figure = useRef<HTMLElement>(null);
  const colorScheme = useColorScheme();
  const container = useRef<HTMLDivElement>(null);
  const [Plot, setLibrary] = useState<typeof uPlot | null>(null);
  const [plot, setPlot] = useState<uPlot | null>(null);
  const windows = useMemo(
    () => results.filter(({ key }) => key === resultKey).sort(byWindow),
    [results, resultKey],
  );
  const fields = [...numbersOf(windows.at(-1)?.value ?? null).keys()];
  const shown = field ?? fields[0];
  const { points, origin, omitted } = useMemo(() => seriesOf(windows, shown), [windows, shown]);
  const hasDates = origin === null;

  // The selected key can be far down the table.
  useEffect(() => {
    figure.current?.scrollIntoView({ block: "nearest" });
  }, []);

  useEffect(() => {
    let isUnmounted = false;
    void import("./plot").then(({ default: loaded }) => {
      if (!isUnmounted) setLibrary(() => loaded);
    });
    return () => {
      isUnmounted = true;
    };
  }, []);

  useEffect(() => {
    const element = container.current;
    if (Plot === null || element === null || shown === undefined) return;
    element.style.colorScheme = colorScheme;
    const { color, accentColor: accent } = getComputedStyle(element);
    const axis = { stroke: color, grid: { stroke: `color-mix(in srgb, ${color} 15%, transparent)` } };
    const created = new Plot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        tzDate: (seconds) => (zone === "utc" ? Plot.tzDate(new Date(seconds * 1000), "Etc/UTC") : new Date(seconds * 1000)),
        fmtDate: (template) => Plot.fmtDate(isoTemplate(template)),
        scales: { x: { time: hasDates, range: ({ data }, min, max) => axisRange(data[0], min, max) } },
        axes: [{ ...axis, space: 80 }, { ...axis, size: (_, labels) => axisWidth(labels) }],
        series: [{ label: "Window start" }, { label: shown, stroke: accent, width: 2, points: { show: true } }],
      },
      [[], []],
      element,
    );
    setPlot(created);
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      created.destroy();
      setPlot(null);
    };
  }, [Plot, shown, zone, hasDates, colorScheme]);

  useEffect(() => plot?.setData(points), [plot, points]);

  return (
    <figure ref={figure} className={styles.chart}>
      <figcaption className="row center">
        <span>
          <code>{resultKey}</code> by window
        </span>
        {fields.length > 0 && (
          <label>
            Field{" "}
            <select value={shown} onChange={(event) => onField(event.target.value)}>
              {fields.map((name) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          </label>
        )}
        <button type="button" className="push" aria-label="Close the chart" onClick={onClose}>
          ✕
        </button>
      </figcaption>
      {shown === undefined && <p className="quiet">This key's value has no top-level numeric field to plot.</p>}
      {origin !== null && <p className="quiet">The window start times are outside the supported date range. The axis shows milliseconds after {String(origin)}.</p>}
      {omitted > 0 && <p className="quiet">Not plotted: {formatQuantity(omitted, "window")} whose start is not a date.</p>}
      <div ref={container} className={styles.plot} role="img" aria-label={`${shown ?? "Values"} of ${resultKey} by window`} />
    </figure>
  );
}

/** Converts uPlot's US date templates to ISO dates and a 24-hour clock, as in the rest of the UI. */
function isoTemplate(template: string): string {
  return template
    .replace("{M}/{D}/{YY}", "{YYYY}-{MM}-{DD}")
    .replace("{M}/{D}", "{MM}-{DD}")
    .replace(/\{h\}(:\{mm\})?/, "{HH}:{mm}")
    .replace("{aa}", "");
}

/** `labels` is null before the first layout. */
function axisWidth(labels: string[] | null): number {
  return AXIS_PADDING + LABEL_CHAR_WIDTH * Math.max(2, ...(labels ?? []).map((label) => label.length));
}
