// The filter bar of the service list and the map. The API supplies the options.

import { Button, NativeSelect, TextInput } from '@mantine/core';
import { type ReactNode, useEffect, useRef, useState } from 'react';
import type { Level, Services } from '../../api/views';
import { count } from '../../format';
import { LEVELS_WORST_FIRST, LEVEL_LABELS } from '../../health';
import { useShortcuts } from '../../shortcuts';

/** The API's workspace name for services that belong to no workspace. */
export const NO_WORKSPACE = '-';
const SEARCH_DEBOUNCE_MS = 120;

/** A text field that writes its value to the URL once typing pauses. */
export function SearchField({
  value,
  onSearch,
  label,
  placeholder,
}: {
  value: string;
  onSearch: (text: string) => void;
  label: string;
  placeholder: string;
}) {
  const [text, setText] = useState(value);
  const field = useRef<HTMLInputElement>(null);
  const sent = useRef(value);
  useShortcuts({ f: () => field.current?.focus() });
  useEffect(() => {
    if (value !== sent.current) {
      sent.current = value;
      setText(value);
    }
  }, [value]);
  useEffect(() => {
    if (text === sent.current) return;
    const timer = setTimeout(() => {
      sent.current = text;
      onSearch(text);
    }, SEARCH_DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [text, onSearch]);
  return (
    <TextInput
      ref={field}
      type="search"
      label={label}
      placeholder={placeholder}
      value={text}
      onChange={(event) => setText(event.currentTarget.value)}
      spellCheck={false}
      autoComplete="off"
      aria-keyshortcuts="f"
    />
  );
}

interface FilterValues {
  search?: string;
  cluster?: string;
  workspace?: string;
  level?: Level;
}

/** `onChange` always receives all filter values, not only the one that changed. */
export function Filters({
  label,
  filters,
  facets,
  hasCounts = false,
  onChange,
  children,
}: {
  label: string;
  filters: FilterValues;
  facets: Services['facets'] | undefined;
  hasCounts?: boolean;
  onChange: (filters: FilterValues) => void;
  children?: ReactNode;
}) {
  const { search, cluster, workspace, level } = filters;
  const [isOpen, setOpen] = useState(false);
  const chosen = [cluster, workspace, level].filter((value) => value !== undefined).length;
  const set = (change: FilterValues) => onChange({ search, cluster, workspace, level, ...change });
  const name = (text: string, counted: number | undefined) =>
    hasCounts ? `${text} (${count(counted ?? 0)})` : text;
  return (
    <div className="filters" role="search" aria-label={label} data-open={isOpen}>
      <div className="filters-search">
        <SearchField
          label="Search"
          placeholder="Search by name (f)"
          value={search ?? ''}
          onSearch={(text) => set({ search: text || undefined })}
        />
        <Button size="sm" variant="default" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          {chosen === 0 ? 'Filters' : `Filters: ${chosen} set`}
        </Button>
      </div>
      <NativeSelect
        label="Cluster"
        value={cluster ?? ''}
        onChange={(event) => set({ cluster: event.currentTarget.value || undefined })}
        data={[
          { value: '', label: 'All clusters' },
          ...facetOptions(facets?.clusters, cluster, name),
        ]}
      />
      <NativeSelect
        label="Workspace"
        value={workspace ?? ''}
        onChange={(event) => set({ workspace: event.currentTarget.value || undefined })}
        data={[
          { value: '', label: 'All workspaces' },
          ...facetOptions(facets?.workspaces, workspace, name),
        ]}
      />
      <NativeSelect
        label="Health"
        value={level ?? ''}
        onChange={(event) => set({ level: (event.currentTarget.value || undefined) as Level })}
        data={[
          { value: '', label: 'Any' },
          ...LEVELS_WORST_FIRST.map((one) => ({
            value: one,
            label: name(LEVEL_LABELS[one], facets?.levels[one]),
          })),
        ]}
      />
      {children}
    </div>
  );
}

/** Options from the API's facets. The selected value stays listed even if nothing matches it. */
function facetOptions(
  facets: { name: string; count: number }[] | undefined,
  chosen: string | undefined,
  name: (text: string, counted: number | undefined) => string,
) {
  const list = (facets ?? []).map((facet) => ({
    value: facet.name,
    label: name(facet.name === NO_WORKSPACE ? 'No workspace' : facet.name, facet.count),
  }));
  if (chosen !== undefined && !list.some(({ value }) => value === chosen))
    list.push({ value: chosen, label: chosen });
  return list;
}
