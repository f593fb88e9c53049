// What a chart shares with its lazily loaded plot: the height and the type of a data series.

export const CHART_HEIGHT = 150;

export interface Line {
  name: string;
  values: (number | null)[];
  color: string;
  isDashed?: boolean;
}
