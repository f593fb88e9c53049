// What a chart shares with its lazily loaded plot: its dimensions and the type of a data series.

export const CHART_HEIGHT = 150;
/** The space beside the plot: for the value labels, and for half of the last time label. */
export const CHART_LEFT = 58;
export const CHART_RIGHT = 18;

export interface Line {
  name: string;
  values: (number | null)[];
  color: string;
  /** What the name means. */
  hint?: string;
  isDashed?: boolean;
}

/** Adds each line to those before it. */
export function stack(lines: Line[]): Line[] {
  let below: Line['values'] = [];
  return lines.map((line) => {
    const before = below;
    below = line.values.map((value, at) => (value === null ? null : value + (before[at] ?? 0)));
    return { ...line, values: below };
  });
}
