// Draws a chart with uPlot. Loaded lazily, which keeps uPlot out of the initial bundle.
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { useEffect, useMemo, useRef } from 'react';
import { useColorScheme } from '@mantine/hooks';
import { CHART_HEIGHT, CHART_LEFT, CHART_RIGHT, type Line, stack } from './chart-line';

type Scheme = 'light' | 'dark';
const colors: Record<Scheme, Map<string, string>> = { light: new Map(), dark: new Map() };

/**
 * Resolves a CSS custom property, which a canvas cannot use. Values are cached, because reading one
 * forces a layout in the middle of rendering.
 */
function colorOf(scheme: Scheme, color: string): string {
  const name = /^var\((--[a-z-]+)\)$/.exec(color)?.[1];
  if (name === undefined) return color;
  let value = colors[scheme].get(name);
  if (value === undefined) {
    value = getComputedStyle(document.documentElement).getPropertyValue(name).trim();
    colors[scheme].set(name, value);
  }
  return value;
}

function data(lines: Line[], stepMs: number, end: number): uPlot.AlignedData {
  const length = Math.max(...lines.map(({ values }) => values.length));
  const times = Array.from({ length }, (_, index) => (end - (length - 1 - index) * stepMs) / 1000);
  return [times, ...lines.map(({ values }) => values)];
}

const TIME = new Intl.DateTimeFormat(undefined, {
  hour: '2-digit',
  minute: '2-digit',
  hourCycle: 'h23',
});

const DATE = new Intl.DateTimeFormat(undefined, { day: 'numeric', month: 'short' });
const DAY_S = 86_400;
/** Whole minutes, because the labels have no seconds. */
const TIME_STEPS_S = [1, 2, 5, 10, 15, 30, 60, 120, 360, 720, 1440, 2880, 10_080].map(
  (it) => it * 60,
);

function timeLabels(ticks: number[], step: number): string[] {
  return ticks.map((seconds) => (step >= DAY_S ? DATE : TIME).format(seconds * 1000));
}

export default function Plot({
  lines: given,
  stepMs,
  end,
  format,
  isStacked,
}: {
  lines: Line[];
  stepMs: number;
  end: number;
  format: (value: number) => string;
  isStacked: boolean;
}) {
  // The highest area is drawn first, and each lower one covers a part of it.
  const lines = useMemo(() => (isStacked ? stack(given).toReversed() : given), [given, isStacked]);
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  // Not light at first and dark then, which would make each plot twice.
  const scheme = useColorScheme('light', { getInitialValueInEffect: false });
  const shape = lines.map((line) => line.name + line.color).join();
  const latest = useRef({ lines, stepMs, end });
  useEffect(() => {
    latest.current = { lines, stepMs, end };
  });

  useEffect(() => {
    const element = box.current;
    if (!element) return;
    const text = colorOf(scheme, 'var(--dim)');
    const grid = { stroke: colorOf(scheme, 'var(--line)'), width: 1 };
    const font = `11px ${colorOf(scheme, 'var(--sans)')}`;
    const fillOf = ({ color, isDashed }: Line) => {
      const below = isStacked ? colorOf(scheme, 'var(--surface)') : 'transparent';
      const mix = `${colorOf(scheme, color)} ${isStacked ? 55 : 9}%, ${below}`;
      const overlaps = !isStacked && latest.current.lines.filter((it) => !it.isDashed).length > 1;
      return isDashed || overlaps ? undefined : `color-mix(in srgb, ${mix})`;
    };
    const create = (width: number) =>
      new uPlot(
        {
          width,
          height: CHART_HEIGHT,
          legend: { show: false },
          padding: [12, CHART_RIGHT, 0, 0],
          cursor: { show: false },
          scales: { y: { range: (_, __, max) => [0, Math.max(max * 1.12, 0.1)] } },
          axes: [
            {
              stroke: text,
              grid: { show: false },
              ticks: { show: false },
              font,
              size: 24,
              space: 56,
              incrs: TIME_STEPS_S,
              values: (_, ticks, _axis, _space, step) => timeLabels(ticks, step),
            },
            {
              stroke: text,
              grid,
              ticks: { show: false },
              font,
              size: CHART_LEFT,
              space: 34,
              values: (_, ticks) => ticks.map((tick) => format(tick)),
            },
          ],
          series: [
            {},
            ...latest.current.lines.map((line) => ({
              stroke: colorOf(scheme, line.color),
              width: isStacked ? 1 : 1.75,
              dash: line.isDashed ? [5, 4] : undefined,
              points: { show: false },
              fill: fillOf(line),
            })),
          ],
        },
        data(latest.current.lines, latest.current.stepMs, latest.current.end),
        element,
      );
    // The observer knows the width without a layout of its own, and calls back at once.
    const observer = new ResizeObserver(([entry]) => {
      const width = Math.max(80, Math.floor(entry?.contentRect.width ?? 0));
      plot.current?.setSize({ width, height: CHART_HEIGHT });
      plot.current ??= create(width);
    });
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.current?.destroy();
      plot.current = undefined;
    };
  }, [scheme, shape, format, isStacked]);

  useEffect(() => {
    plot.current?.setData(data(lines, stepMs, end));
  }, [lines, stepMs, end]);
  return <div ref={box} style={{ height: CHART_HEIGHT }} />;
}
