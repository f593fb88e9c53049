// The panel that lists who holds a permission, and through which grant.

import { NativeSelect, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { keepPreviousData, queryOptions, useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { roles, whoCan } from '../../api/access';
import { problemFromError } from '../../api/request';
import type { PermissionHolder, Verb } from '../../api/views';
import { Command } from '../../components/command';
import { type Column, DataTable } from '../../components/tables/data-table';
import { RefLink } from '../../components/links';
import { Panel, ProblemNote } from '../../components/panel';
import { Prose } from '../../components/prose';

const VERBS: Verb[] = ['read', 'write', 'delete', 'operate'];
const DEBOUNCE_MS = 300;
const COMPLETE =
  /^(|federation|(tenant|workspace|cluster|namespace):[a-z0-9]([a-z0-9.-]*[a-z0-9])?)$/;

const HOLDERS: Column<PermissionHolder>[] = [
  { name: 'Who', className: 'strong wrap', cell: ({ subject }) => subject },
  { name: 'Role', cell: ({ role }) => role },
  { name: 'Scope', cell: ({ scope }) => <code>{scope}</code> },
  {
    name: 'Granted by',
    cell: ({ source }) =>
      source ? <RefLink of={source} /> : <span className="dim">the administrator’s token</span>,
  },
];

const FIRST_VERB: Verb = 'operate';
const FIRST_KIND = 'Service';

/** Without arguments, the question that the panel starts with. */
export function whoCanQuery(verb = FIRST_VERB, kind = FIRST_KIND, location = '') {
  return queryOptions({
    queryKey: ['who-can', verb, kind, location],
    queryFn: () => whoCan(verb, kind, location || undefined),
  });
}

export function WhoCanPanel({ scopes }: { scopes: string[] }) {
  const [verb, setVerb] = useState(FIRST_VERB);
  const [kind, setKind] = useState(FIRST_KIND);
  const [typed, setTyped] = useState('');
  const [location] = useDebouncedValue(typed.trim(), DEBOUNCE_MS);
  const isComplete = COMPLETE.test(location);
  // The administrator's role names every kind.
  const catalog = useQuery({ queryKey: ['roles'], queryFn: roles }).data?.roles ?? [];
  const kinds = new Set([kind, ...catalog.flatMap(({ rules }) => rules.flatMap((it) => it.kinds))]);
  const { data, error } = useQuery({
    ...whoCanQuery(verb, kind, location),
    enabled: isComplete,
    placeholderData: keepPreviousData,
  });
  return (
    <Panel title="Who can…" note="“operate” covers shifts, rollouts, faults and drains">
      <div className="stack" style={{ gap: 12 }}>
        <div className="form-grid" style={{ alignItems: 'start' }}>
          <NativeSelect
            label="Verb"
            data={VERBS}
            value={verb}
            onChange={(event) => setVerb(event.currentTarget.value as Verb)}
          />
          <NativeSelect
            label="Kind"
            data={[...kinds].sort()}
            value={kind}
            onChange={(event) => setKind(event.currentTarget.value)}
          />
          <TextInput
            label="In"
            placeholder="anywhere"
            list="who-can-scopes"
            value={typed}
            error={!isComplete && 'For example namespace:books'}
            onChange={(event) => setTyped(event.currentTarget.value)}
            spellCheck={false}
          />
          <datalist id="who-can-scopes">
            {['federation', ...scopes].map((scope) => (
              <option key={scope} value={scope} />
            ))}
          </datalist>
        </div>
        {error && <ProblemNote problem={problemFromError(error)} />}
        {data && isComplete && (
          <>
            <DataTable
              label="Holders of the permission"
              columns={HOLDERS}
              rows={data.holders}
              keyOf={({ subject, source }) => `${subject} ${source?.name}`}
              none="Nobody whose role binding you may read."
            />
            {data.notes.map((note) => (
              <p key={note} className="dim small">
                <Prose text={note} />
              </p>
            ))}
            <Command
              text={`rialto auth who-can ${verb} ${kind}${location && ` --in ${location}`}`}
            />
          </>
        )}
      </div>
    </Panel>
  );
}
