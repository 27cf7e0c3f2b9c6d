/** A time series chart, built on uPlot. */
import uPlot from "uplot";
import { texts } from "../texts.ts";

export interface PlotOptions {
  lines: readonly { label: string; isReference?: boolean }[];
  format: (value: number) => string;
  /** True for bytes, whose axis ticks are powers of two. */
  isBinary: boolean;
}

export interface Plot {
  setData(times: number[], values: (number | null)[][]): void;
  close(): void;
}

const heightPx = 170;
const binarySteps = Array.from({ length: 50 }, (_, power) => 2 ** power);

export function createPlot(parent: HTMLElement, { lines, format, isBinary }: PlotOptions): Plot {
  /** CSS does not apply inside a canvas, so colours are resolved on each draw. */
  const colour =
    (name: string, percent = 100) =>
    () => {
      parent.style.outlineColor = `color-mix(in srgb, var(--${name}) ${percent}%, transparent)`;
      return getComputedStyle(parent).outlineColor;
    };
  const axis = {
    stroke: colour("muted"),
    font: `11px ${getComputedStyle(parent).fontFamily}`,
    ticks: { show: false },
  };
  const formatTime = (seconds: number, style: Intl.DateTimeFormatOptions) =>
    new Date(seconds * 1000).toLocaleString("en-GB", style);
  const plot = new uPlot(
    {
      width: parent.clientWidth,
      height: heightPx,
      cursor: { y: false, drag: { x: false } },
      scales: { y: { range: (_, _min, max) => [0, max > 0 ? max * 1.15 : 1] } },
      axes: [
        {
          ...axis,
          size: 28,
          space: 80,
          grid: { show: false },
          values: (_, times, _axis, _space, step) =>
            times.map((time) =>
              formatTime(
                time,
                step >= 86_400
                  ? { day: "numeric", month: "short" }
                  : { timeStyle: step < 60 ? "medium" : "short" },
              ),
            ),
        },
        {
          ...axis,
          size: 72,
          grid: { stroke: colour("line"), width: 1 },
          values: (_, values) => values.map(format),
          ...(isBinary && { incrs: binarySteps }),
        },
      ],
      series: [
        {
          label: texts.metrics.time,
          value: (self, time) =>
            formatTime(time ?? self.data[0][self.data[0].length - 1] ?? 0, { timeStyle: "medium" }),
        },
        ...lines.map(({ label, isReference }, index): uPlot.Series => ({
          label,
          points: { show: false },
          value: (self, value, series) => {
            const shown = value ?? (self.data[series] as (number | null)[]).findLast((each) => each !== null);
            return shown === undefined || shown === null ? "–" : format(shown);
          },
          ...(isReference === true
            ? { stroke: colour(index === 1 ? "muted" : "bad"), dash: [4, 4] }
            : {
                stroke: colour(`series-${index % 6}`),
                width: 2,
                ...(index === 0 && { fill: colour("series-0", 12) }),
              }),
        })),
      ],
    },
    [[], ...lines.map(() => [])],
    parent,
  );
  const closed = new AbortController();
  const redraw = (): void => plot.redraw(false, true);
  addEventListener("themechange", redraw, closed);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw, closed);
  const observer = new ResizeObserver(() => plot.setSize({ width: parent.clientWidth, height: heightPx }));
  observer.observe(parent);
  return {
    setData: (times, values) => plot.setData([times, ...values]),
    close() {
      closed.abort();
      observer.disconnect();
      plot.destroy();
    },
  };
}
