// Time range pickers. Pages keep the range in the URL, so that a shared link shows the same data.

import { TextInput } from '@mantine/core';
import { useState } from 'react';
import { SPANS, type Span, parseSpan } from '../../api/paths';
import { Segments } from '../segments';

/**
 * By default the API returns rates over 30 s and charts over 5 min, so no single range names it.
 */
const DEFAULT_RANGE = { value: 'usual', label: 'Now' };

function name(over: Span): string {
  const number = Number.parseInt(over, 10);
  if (over.endsWith('m')) return `${number} min`;
  return number % 24 === 0 ? `${number / 24} d` : `${number} h`;
}

export function RangePicker<T extends Span>({
  options,
  value,
  onChange,
}: {
  options: readonly T[];
  value: T | undefined;
  onChange: (over: T | undefined) => void;
}) {
  return (
    <Segments
      label="Time range"
      value={value ?? DEFAULT_RANGE.value}
      onChange={(chosen) => onChange(options.find((range) => range === chosen))}
      options={[DEFAULT_RANGE, ...options.map((range) => ({ value: range, label: name(range) }))]}
    />
  );
}

/** The preset ranges, plus a field for a custom one. */
export function SpanPicker({
  value,
  onChange,
}: {
  value: Span | undefined;
  onChange: (over: Span | undefined) => void;
}) {
  const other = value === undefined || SPANS.some((one) => one === value) ? '' : name(value);
  const [typed, setTyped] = useState<string>();
  const submit = (field: HTMLInputElement) => {
    const over = parseSpan(field.value);
    if (over === undefined && field.value !== '') {
      field.setCustomValidity('Enter a number followed by min, h or d, such as 36 h');
      field.reportValidity();
      return;
    }
    setTyped(undefined);
    onChange(over);
  };
  return (
    <div className="row" style={{ gap: 6 }}>
      <RangePicker<Span> options={SPANS} value={value} onChange={onChange} />
      <TextInput
        size="xs"
        w={86}
        aria-label="Custom time range, such as 36 h"
        placeholder="e.g. 36 h"
        enterKeyHint="go"
        value={typed ?? other}
        onChange={({ currentTarget }) => {
          currentTarget.setCustomValidity('');
          setTyped(currentTarget.value);
        }}
        onKeyDown={({ key, currentTarget }) => key === 'Enter' && submit(currentTarget)}
        onBlur={() => setTyped(undefined)}
      />
    </div>
  );
}
