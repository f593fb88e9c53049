// The API tokens page: the tokens that the user may read, and ways to create and revoke them.

import { Button } from '@mantine/core';
import { useState } from 'react';
import { useObjects } from '../../api/objects';
import { Allowed } from '../../api/permissions';
import { problemFromError } from '../../api/request';
import type { Specs, StoredObject } from '../../api/views';
import { age, clock } from '../../format';
import { useNow } from '../../live/live';
import { type Column, DataTable } from '../../components/tables/data-table';
import { HealthBadge } from '../../components/health-indicators';
import { PageHeader } from '../../components/shell/shell';
import { Empty, Loading, Panel, ProblemNote } from '../../components/panel';
import { CreateTokenDialog, RevokeTokenDialog } from './token-dialogs';
import '../pages.css';

type Token = StoredObject<Specs['ApiToken']>;

/** A token that expires within a week is marked, so that there is time to replace it. */
const SOON_MS = 7 * 86_400_000;

function Expiry({ time }: { time: string }) {
  const left = Date.parse(time) - useNow();
  return (
    <time dateTime={time} title={clock(time)}>
      {left <= 0 ? (
        <HealthBadge level="idle" text={`expired ${age(-left)} ago`} />
      ) : (
        <HealthBadge level={left < SOON_MS ? 'degraded' : 'healthy'} text={`in ${age(left)}`} />
      )}
    </time>
  );
}

function columns(onRevoke: (name: string) => void): Column<Token>[] {
  return [
    { name: 'Name', className: 'strong wrap', cell: ({ metadata }) => metadata.name },
    { name: 'Role', cell: ({ spec }) => spec.role },
    { name: 'Scope', cell: ({ spec }) => <code>{spec.scope}</code> },
    { name: 'Expires', cell: ({ spec }) => <Expiry time={spec.expiresAt} /> },
    { name: 'Created by', className: 'dim wrap', cell: ({ spec }) => spec.createdBy },
    {
      name: 'Action',
      isNumber: true,
      cell: ({ metadata: { name }, spec }) => (
        <Allowed verb="delete" kind="ApiToken" location={spec.scope} action="revoke it">
          <Button variant="default" aria-label={`Revoke ${name}…`} onClick={() => onRevoke(name)}>
            Revoke…
          </Button>
        </Allowed>
      ),
    },
  ];
}

export function TokensPage() {
  const { items, error, at } = useObjects('ApiToken');
  const [isCreating, setCreating] = useState(false);
  const [revoking, setRevoking] = useState<string>();
  return (
    <>
      <PageHeader title="API tokens" name="API tokens" at={at}>
        <div className="row">
          <Allowed verb="write" kind="ApiToken" action="create tokens">
            <Button onClick={() => setCreating(true)}>New token…</Button>
          </Allowed>
        </div>
      </PageHeader>
      {error && <ProblemNote problem={problemFromError(error)} />}
      {!items && !error && <Loading label="API tokens" />}
      {items && (
        <Panel title="Tokens" note="for pipelines and scripts; only a hash is stored" isFlush>
          {items.length === 0 ? (
            <Empty title="No API token yet">
              <p>A token has one role in one scope, and expires. People sign in instead.</p>
            </Empty>
          ) : (
            <DataTable
              label="API tokens"
              columns={columns(setRevoking)}
              rows={items}
              keyOf={({ metadata }) => metadata.name}
            />
          )}
        </Panel>
      )}
      {isCreating && <CreateTokenDialog onClose={() => setCreating(false)} />}
      {revoking !== undefined && (
        <RevokeTokenDialog name={revoking} onClose={() => setRevoking(undefined)} />
      )}
    </>
  );
}
