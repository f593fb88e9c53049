// Time range pickers. Pages keep the range in the URL, so that a shared link shows the same data.

import { SegmentedControl, TextInput } from '@mantine/core';
import { useState } from 'react';
import { SPANS, type Span, span } from '../api/paths';

/**
 * By default the API returns rates over 30 s and charts over 5 min, so no single range names it.
 */
const USUAL = { value: 'usual', label: 'Now' };

function name(over: Span): string {
  const number = Number.parseInt(over, 10);
  if (over.endsWith('m')) return `${number} min`;
  return number % 24 === 0 ? `${number / 24} d` : `${number} h`;
}

export function RangeChoice<T extends Span>({
  among,
  value,
  onChoose,
}: {
  among: readonly T[];
  value: T | undefined;
  onChoose: (over: T | undefined) => void;
}) {
  return (
    <SegmentedControl
      size="xs"
      aria-label="Time range"
      value={value ?? USUAL.value}
      onChange={(chosen) => onChoose(among.find((range) => range === chosen))}
      data={[USUAL, ...among.map((range) => ({ value: range, label: name(range) }))]}
    />
  );
}

/** The preset ranges, plus a field for a custom one. */
export function SpanChoice({
  value,
  onChoose,
}: {
  value: Span | undefined;
  onChoose: (over: Span | undefined) => void;
}) {
  const other = value === undefined || SPANS.some((one) => one === value) ? '' : name(value);
  const [typed, setTyped] = useState<string>();
  const take = (field: HTMLInputElement) => {
    const over = span(field.value);
    if (over === undefined && field.value !== '') {
      field.setCustomValidity('Enter a number followed by min, h or d, such as 36 h');
      field.reportValidity();
      return;
    }
    setTyped(undefined);
    onChoose(over);
  };
  return (
    <div className="row">
      <RangeChoice<Span> among={SPANS} value={value} onChoose={onChoose} />
      <TextInput
        size="xs"
        w={92}
        aria-label="Custom time range, such as 36 h"
        placeholder="other: 36 h"
        enterKeyHint="go"
        value={typed ?? other}
        onChange={({ currentTarget }) => {
          currentTarget.setCustomValidity('');
          setTyped(currentTarget.value);
        }}
        onKeyDown={({ key, currentTarget }) => key === 'Enter' && take(currentTarget)}
        onBlur={() => setTyped(undefined)}
      />
    </div>
  );
}
