// The chart of a service's calls by status.

import type { StatusLine } from '../../api/views';
import { perSecond } from '../../format';
import { Chart, type ChartProps } from './chart';

/** Statuses of one class are shades of its colour. */
const COLORS: Record<StatusLine['class'], string[]> = {
  success: ['--chart-green'],
  redirect: ['--chart-teal', '--chart-blue'],
  clientError: ['--chart-amber', '--chart-brown', '--chart-orange'],
  refused: ['--chart-violet', '--chart-lilac', '--chart-blue'],
  error: ['--chart-red', '--chart-wine', '--chart-pink'],
};

export function statusColor(status: StatusLine, all: StatusLine[]): string {
  const colors = COLORS[status.class];
  const index = all.filter((other) => other.class === status.class).indexOf(status);
  return `var(${colors[index % colors.length]})`;
}

export function StatusChart({ statuses, ...chart }: ChartProps & { statuses: StatusLine[] }) {
  // Errors lie at the bottom, where the axis shows their rate.
  const lines = statuses.toReversed().map((status) => ({
    name: status.label,
    hint: status.text,
    values: status.perSecond,
    color: statusColor(status, statuses),
  }));
  return <Chart {...chart} title="Requests by status" format={perSecond} lines={lines} isStacked />;
}
