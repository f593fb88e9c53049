// How health levels are displayed. Colour is always paired with a symbol and a label.

import type { Level, Proportions } from './api/views';

export const LEVEL_SYMBOLS: Record<Level, string> = {
  healthy: '✓',
  degraded: '!',
  failing: '✕',
  idle: '–',
  unknown: '?',
  draining: '↧',
};

export const LEVEL_LABELS: Record<Level, string> = {
  healthy: 'Healthy',
  degraded: 'Degraded',
  failing: 'Failing',
  idle: 'Idle',
  unknown: 'Unknown',
  draining: 'Draining',
};

/** Levels for which a reason is shown. */
export const PROBLEM_LEVELS: ReadonlySet<Level> = new Set(['failing', 'degraded', 'unknown']);

/** Worst first, as bars and lists show them. */
export const LEVELS_WORST_FIRST = [
  'failing',
  'degraded',
  'unknown',
  'draining',
  'healthy',
  'idle',
] as const satisfies readonly (keyof Proportions)[];

export function total(proportions: Proportions): number {
  return LEVELS_WORST_FIRST.reduce((sum, level) => sum + proportions[level], 0);
}

/** The text alternative of a health bar, such as `2 failing, 38 healthy`. */
export function proportionsText(proportions: Proportions): string {
  const parts = LEVELS_WORST_FIRST.filter((level) => proportions[level] > 0).map(
    (level) => `${proportions[level]} ${level}`,
  );
  return parts.length === 0 ? 'none' : parts.join(', ');
}

/** Segment widths in percent. A non-zero count is always wide enough to see. */
export function widths(
  proportions: Proportions,
  thinnest = 2,
): { level: keyof Proportions; width: number }[] {
  const all = total(proportions);
  if (all === 0) return [];
  const present = LEVELS_WORST_FIRST.filter((level) => proportions[level] > 0);
  const raised = present.map((level) => ({
    level,
    width: Math.max(thinnest, (proportions[level] / all) * 100),
  }));
  const sum = raised.reduce((so, { width }) => so + width, 0);
  return raised.map(({ level, width }) => ({ level, width: (width / sum) * 100 }));
}
