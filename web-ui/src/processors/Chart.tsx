// Plots one numeric field of one key across its windows. The results table has the same data for screen readers.
import { useEffect, useMemo, useRef, useState } from "react";
import type uPlot from "uplot";
import { formatQuantity } from "../format";
import { Icon } from "../parts/Icon";
import { useColorScheme } from "../parts/settings";
import { useZone } from "../parts/zone";
import { useProcessor } from "./current";
import { numericFields } from "./fields";
import { FieldSelect } from "./FieldSelect";
import { hasWindows, shapeOf } from "./kinds";
import { keySelector, type ResultsView } from "./results";
import { axisRange, type Series, seriesOf } from "./series";

const HEIGHT = 240;
/** Pixel sizes that fit the value axis to its longest label. */
const LABEL_CHAR_WIDTH = 8;
const AXIS_PADDING = 24;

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
  const fields = [...numericFields(windows.at(-1) ?? { value: null }).keys()];
  const shown = field ?? fields[0];
  const { points, origin, omitted } = useMemo(() => seriesOf(windows, shown), [windows, shown]);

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
      {origin !== null && (
        <p className="quiet">
          The window start times are outside the supported date range. The axis shows milliseconds after {String(origin)}.
        </p>
      )}
      {omitted > 0 && <p className="quiet">Not plotted: {formatQuantity(omitted, "window")} whose start is not a date.</p>}
      {shown === undefined ? (
        <p className="quiet">This key has no numeric result to plot.</p>
      ) : (
        <Canvas field={shown} points={points} hasDates={origin === null} />
      )}
    </figure>
  );
}

/** Unlike the SVG charts, this one draws any number of points and zooms by dragging. */
function Canvas({ field, points, hasDates }: { field: string; points: Series["points"]; hasDates: boolean }) {
  const [zone] = useZone();
  const isWindowed = hasWindows(shapeOf(useProcessor()));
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
    const { color, accentColor: accent } = getComputedStyle(element);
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
          { ...axis, size: (_, labels) => axisWidth(labels) },
        ],
        series: [{ label: isWindowed ? "Window start" : "Time" }, { label: field, stroke: accent, width: 2, points: { show: true } }],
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
  }, [Plot, field, zone, hasDates, colorScheme, isWindowed]);

  useEffect(() => plot?.setData(points), [plot, points]);

  return <div ref={container} className="canvas" role="img" aria-label={`${field} by ${isWindowed ? "window" : "time"}`} />;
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
