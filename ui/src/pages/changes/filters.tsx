// The filter bar of the Changes page, and the export of what it selects.
import { Button, TextInput } from '@mantine/core';
import { useMutation } from '@tanstack/react-query';
import { useEffect, useRef } from 'react';
import { viewPath } from '../../api/paths';
import { ApiError, apiPath, problemFromError, problemFromResponse } from '../../api/request';
import type { ChangesSearch } from '../../components/changes';
import { ProblemNote } from '../../components/panel';
import { SearchField } from '../../components/tables/filters';

/** More than the history holds. */
const EVERY_ENTRY = 1_000_000;
/** Without it, Excel does not read a file as UTF-8. */
const BYTE_ORDER_MARK = '\ufeff';

/** The start of a day in the browser's time zone, `later` days after `YYYY-MM-DD`. */
function midnight(day: string | undefined, later: number): string | undefined {
  const date = new Date(`${day}T00:00`);
  date.setDate(date.getDate() + later);
  // A year that is still being typed can lie outside what the API takes.
  return date.getTime() >= 0 && date.getFullYear() <= 9998 ? date.toISOString() : undefined;
}

/** The filters as the API's parameters. Both days are included. */
export function filterParams({ by, search, from, to }: ChangesSearch) {
  return { by: by ?? 'people', search, since: midnight(from, 0), until: midnight(to, 1) };
}

export function exportPath(filters: ChangesSearch, format: 'csv' | 'json'): string {
  const [kind, ...key] = filters.subject?.split('/') ?? [];
  const object = { kind, namespace: key.at(-2), name: key.at(-1) };
  const params = { ...filterParams(filters), ...object, limit: EVERY_ENTRY };
  return viewPath(format === 'csv' ? 'history.csv' : 'history', params);
}

async function download(filters: ChangesSearch, format: 'csv' | 'json'): Promise<void> {
  const response = await fetch(apiPath(exportPath(filters, format)), { cache: 'no-store' });
  if (!response.ok) throw new ApiError(await problemFromResponse(response));
  const file = new Blob([format === 'csv' ? BYTE_ORDER_MARK : '', await response.blob()]);
  const link = document.createElement('a');
  link.href = URL.createObjectURL(file);
  link.download = `rialto-changes.${format}`;
  link.click();
  URL.revokeObjectURL(link.href);
}

export function ChangeFilters({
  filters,
  onChange,
}: {
  filters: ChangesSearch;
  onChange: (change: ChangesSearch) => void;
}) {
  const saving = useMutation({ mutationFn: (format: 'csv' | 'json') => download(filters, format) });
  return (
    <>
      <div className="change-filters" role="search" aria-label="Change filters">
        <SearchField
          label="Search"
          placeholder="Object, author or reason (f)"
          value={filters.search ?? ''}
          onSearch={(text) => onChange({ search: text || undefined })}
        />
        <DateField label="From" value={filters.from} onChange={(from) => onChange({ from })} />
        <DateField label="To" value={filters.to} onChange={(to) => onChange({ to })} />
        <div className="row change-export">
          {(['csv', 'json'] as const).map((format) => (
            <Button
              key={format}
              size="sm"
              variant="default"
              disabled={saving.isPending}
              onClick={() => saving.mutate(format)}
            >
              Export {format.toUpperCase()}
            </Button>
          ))}
        </div>
      </div>
      {saving.error && <ProblemNote problem={problemFromError(saving.error)} />}
    </>
  );
}

/** Keeps its own text, because the URL follows too late for a date that is being typed. */
function DateField({
  label,
  value = '',
  onChange,
}: {
  label: string;
  value?: string;
  onChange: (day: string | undefined) => void;
}) {
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => {
    if (field.current && field.current !== document.activeElement) field.current.value = value;
  }, [value]);
  return (
    <TextInput
      ref={field}
      type="date"
      label={label}
      max="9998-12-31"
      onChange={(event) => onChange(event.currentTarget.value || undefined)}
    />
  );
}
