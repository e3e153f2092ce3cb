// Plots one numeric field across windows. The results table has the same data for screen readers.
import { useEffect, useMemo, useRef, useState } from "react";
import type uPlot from "uplot";
import { formatQuantity } from "../format";
import { Icon } from "../parts/Icon";
import { useColorScheme } from "../parts/settings";
import { useZone } from "../parts/zone";
import { formatTime, type Zone } from "../time";
import { useProcessor } from "./current";
import { plottableFields } from "./fields";
import { FieldSelect } from "./FieldSelect";
import { hasWindows, shapeOf } from "./kinds";
import { keySelector, type ResultsView } from "./results";
import { axisRange, legendValue, lonePoints, type Series, seriesOf } from "./series";

const HEIGHT = 240;
/** Pixel sizes that fit the value axis to its longest label. */
const LABEL_CHAR_WIDTH = 8;
const AXIS_PADDING = 24;
/** A longer label would not fit the legend on a phone. */
const LABEL_CHARS_MAX = 24;

interface ChartProps {
  resultKey: string;
  view: ResultsView;
  field: string | undefined;
  onField: (field: string) => void;
  onClose: () => void;
}

export function Chart({ resultKey, view, field, onField, onClose }: ChartProps) {
  const figure = useRef<HTMLElement>(null);
  const select = useMemo(() => keySelector(resultKey), [resultKey]);
  const windows = select(view);
  const fields = plottableFields(windows.slice(-1));
  const shown = field ?? fields[0];
  const series = useMemo(() => seriesOf(windows, shown), [windows, shown]);
  const isWindowed = hasWindows(shapeOf(useProcessor()));

  // The selected key can be far down the table.
  useEffect(() => {
    figure.current?.scrollIntoView({ block: "nearest" });
  }, []);

  return (
    <figure ref={figure} className="result-chart">
      <figcaption className="controls">
        <h2>{resultKey || "(empty)"}</h2>
        <FieldSelect fields={fields} value={shown} onChange={onField} />
        <button type="button" className="button bare push" aria-label="Close the chart" onClick={onClose}>
          <Icon name="close" />
        </button>
      </figcaption>
      {shown === undefined ? (
        <p className="quiet">This key has no numeric result to plot.</p>
      ) : (
        <Lines field={shown} labels={[shown]} series={series} isWindowed={isWindowed} />
      )}
    </figure>
  );
}

interface LinesProps {
  field: string;
  /** One for each line. */
  labels: string[];
  series: Series;
  isWindowed: boolean;
  /** Joins a line across the windows of other keys, where keys do not share their windows. */
  spansGaps?: boolean;
}

/** Goes into a `.result-chart`. */
export function Lines(properties: LinesProps) {
  const { origin, omitted } = properties.series;
  return (
    <>
      {origin !== null && (
        <p className="quiet">
          The window start times are outside the supported date range. The axis shows milliseconds after {String(origin)}.
        </p>
      )}
      {omitted > 0 && <p className="quiet">Not plotted: {formatQuantity(omitted, "window")} whose start is not a date.</p>}
      <Canvas {...properties} />
    </>
  );
}

/** Unlike the SVG charts, this one draws any number of points and zooms by dragging. */
function Canvas({ field, labels, series: { points, origin }, isWindowed, spansGaps = false }: LinesProps) {
  const [zone] = useZone();
  const hasDates = origin === null;
  // As text, equal labels do not create the plot again.
  const labelsJson = JSON.stringify(labels);
  const colorScheme = useColorScheme();
  const container = useRef<HTMLDivElement>(null);
  const [Plot, setLibrary] = useState<typeof uPlot | null>(null);
  const [plot, setPlot] = useState<uPlot | null>(null);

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
    if (Plot === null || element === null) return;
    element.style.colorScheme = colorScheme;
    const { color } = getComputedStyle(element);
    const lines = (JSON.parse(labelsJson) as string[]).map((label, index): uPlot.Series => ({
      label: label.length > LABEL_CHARS_MAX ? `${label.slice(0, LABEL_CHARS_MAX)}…` : label,
      stroke: resolvedColor(element, `--series-${index + 1}`),
      width: 2,
      // uPlot leaves out the points where they would cover the line.
      points: { filter: ({ data }, line, showsAll) => (showsAll ? null : lonePoints(data[line] ?? [])) },
      value: ({ data }, _value, line, point) => legendValue(data[line] ?? [], point),
      spanGaps: spansGaps,
    }));
    const axis = { stroke: color, grid: { width: 1, stroke: `color-mix(in srgb, ${color} 15%, transparent)` } };
    const created = new Plot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        tzDate: (seconds) => (zone === "utc" ? Plot.tzDate(new Date(seconds * 1000), "Etc/UTC") : new Date(seconds * 1000)),
        fmtDate: (template) => Plot.fmtDate(isoTemplate(template)),
        scales: { x: { time: hasDates, range: ({ data }, min, max) => axisRange(data[0], min, max) } },
        axes: [
          { ...axis, space: 80 },
          { ...axis, size: (_, ticks) => axisWidth(ticks) },
        ],
        series: [{ label: isWindowed ? "Window start" : "Time", value: (_plot, x) => legendTime(x, hasDates, zone) }, ...lines],
      },
      [[], ...lines.map((): number[] => [])],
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
  }, [Plot, labelsJson, zone, hasDates, colorScheme, isWindowed, spansGaps]);

  useEffect(() => {
    // When the lines change, this runs once more with the previous plot.
    if (plot !== null && plot.series.length === points.length) plot.setData(points);
  }, [plot, points]);

  return <div ref={container} className="canvas" role="img" aria-label={`${field} by ${isWindowed ? "window" : "time"}`} />;
}

/** `x` is null while the pointer is outside the chart. */
function legendTime(x: number | null, hasDates: boolean, zone: Zone): string {
  if (x === null) return "latest of each line";
  return hasDates ? formatTime(Math.round(x * 1000), zone) : String(x);
}

/** A canvas cannot resolve a token, so the element resolves it in a property that it does not use. */
function resolvedColor(element: HTMLElement, token: string): string {
  element.style.accentColor = `var(${token})`;
  return getComputedStyle(element).accentColor;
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
