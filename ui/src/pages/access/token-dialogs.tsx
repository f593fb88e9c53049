// The dialogs that create and revoke an API token.

import { Button, Modal, NativeSelect, TextInput } from '@mantine/core';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { type FormEvent, type ReactNode, useState } from 'react';
import { createToken, revokeToken, roles } from '../../api/access';
import { useObjects } from '../../api/objects';
import { usePermissions } from '../../api/permissions';
import { problemFromError } from '../../api/request';
import type { TokenIssued } from '../../api/views';
import { clock } from '../../format';
import { Command, CopyButton } from '../../components/command';
import { Note, ProblemNote } from '../../components/panel';

const LIFETIMES = [
  { value: '24h', label: '1 day' },
  { value: '168h', label: '7 days' },
  { value: '720h', label: '30 days' },
  { value: '2160h', label: '90 days' },
  { value: '8760h', label: '365 days' },
];

/** A write with a reason. Its result, which may be a secret, is dropped when the dialog closes. */
function useTokenWrite<T>(write: (reason: string) => Promise<T>) {
  const client = useQueryClient();
  return useMutation({
    mutationFn: write,
    gcTime: 0,
    onSuccess: () => void client.invalidateQueries({ queryKey: ['objects', 'ApiToken'] }),
  });
}

function Form({
  verb,
  command,
  write,
  onSubmit,
  onClose,
  children,
}: {
  verb: string;
  command: string;
  write: { error: Error | null; isPending: boolean };
  onSubmit: (reason: string) => void;
  onClose: () => void;
  children: ReactNode;
}) {
  const [reason, setReason] = useState('');
  const submit = (event: FormEvent) => {
    event.preventDefault();
    onSubmit(reason);
  };
  return (
    <form className="dialog" onSubmit={submit}>
      {children}
      <section aria-label="Equivalent command" className="stack">
        <h3>Equivalent command</h3>
        <Command text={command} />
      </section>
      <TextInput
        label="Reason"
        description="Recorded in the change history"
        value={reason}
        maxLength={500}
        onChange={(event) => setReason(event.currentTarget.value)}
      />
      {write.error && <ProblemNote problem={problemFromError(write.error)} />}
      <div className="dialog-foot">
        <Button variant="default" size="sm" onClick={onClose}>
          Cancel
        </Button>
        <Button type="submit" size="sm" loading={write.isPending}>
          {verb}
        </Button>
      </div>
    </form>
  );
}

/** The scopes in which the user may create a token, narrowest first. */
function useScopes(): string[] {
  const { can, user } = usePermissions();
  const named = (level: string, items?: { metadata: { name: string } }[]) =>
    (items ?? []).map(({ metadata }) => `${level}:${metadata.name}`);
  const scopes = new Set([
    ...named('workspace', useObjects('Workspace').items),
    ...named('tenant', useObjects('Tenant').items),
    ...named('cluster', useObjects('Cluster').items),
    ...(user?.grants.map(({ scope }) => scope) ?? []),
    'federation',
  ]);
  return [...scopes].filter((scope) => can('write', 'ApiToken', scope));
}

export function CreateTokenDialog({ onClose }: { onClose: () => void }) {
  const { can } = usePermissions();
  const scopes = useScopes();
  const catalog = useQuery({ queryKey: ['roles'], queryFn: roles }).data?.roles ?? [];
  const [form, setForm] = useState({ name: '', role: '', scope: '', ttl: '720h' });
  const set = (change: Partial<typeof form>) => setForm({ ...form, ...change });
  const scope = form.scope || (scopes[0] ?? '');
  // Nobody can grant more than they hold.
  const grantable = catalog.filter(({ rules }) =>
    rules.every(({ verbs, kinds }) =>
      verbs.every((verb) => kinds.every((kind) => can(verb, kind, scope))),
    ),
  );
  const role = grantable.find(({ name }) => name === form.role) ?? grantable[0];
  const request = { name: form.name.trim(), role: role?.name ?? '', scope, ttl: form.ttl };
  const write = useTokenWrite((reason) => createToken(request, reason));
  return (
    <Modal opened onClose={onClose} title="New API token" size="lg" closeOnClickOutside={false}>
      {write.data ? (
        <Secret issued={write.data} onClose={onClose} />
      ) : (
        <Form
          verb="Create token"
          command={`rialto token create ${request.name || 'NAME'} --role ${request.role} --scope ${scope} --ttl ${form.ttl}`}
          write={write}
          onSubmit={write.mutate}
          onClose={onClose}
        >
          <TextInput
            label="Name"
            description="The audit log shows the token under this name"
            data-autofocus
            required
            placeholder="deploy-pipeline"
            value={form.name}
            onChange={(event) => set({ name: event.currentTarget.value })}
            spellCheck={false}
          />
          <div className="form-grid">
            <NativeSelect
              label="Scope"
              data={scopes}
              value={scope}
              onChange={(event) => set({ scope: event.currentTarget.value })}
            />
            <NativeSelect
              label="Role"
              data={grantable.map(({ name }) => name)}
              value={request.role}
              onChange={(event) => set({ role: event.currentTarget.value })}
            />
            <NativeSelect
              label="Expires after"
              data={LIFETIMES}
              value={form.ttl}
              onChange={(event) => set({ ttl: event.currentTarget.value })}
            />
          </div>
          <p className="dim">{role?.description}</p>
        </Form>
      )}
    </Modal>
  );
}

function Secret({ issued, onClose }: { issued: TokenIssued; onClose: () => void }) {
  return (
    <div className="dialog">
      <Note level="degraded" title="Copy the token now. It is not shown again.">
        <p>It expires on {clock(issued.expiresAt)}.</p>
      </Note>
      <div className="command command-plain">
        <code aria-label="API token">{issued.token}</code>
        <CopyButton text={issued.token} what="the token" />
      </div>
      <p className="dim">
        Save it in a file and set <code>RIALTO_TOKEN_FILE</code> to that path, or send it as{' '}
        <code>Authorization: Bearer</code>.
      </p>
      <div className="dialog-foot">
        <Button size="sm" autoFocus onClick={onClose}>
          Done
        </Button>
      </div>
    </div>
  );
}

export function RevokeTokenDialog({ name, onClose }: { name: string; onClose: () => void }) {
  const write = useTokenWrite((reason) => revokeToken(name, reason));
  return (
    <Modal opened onClose={onClose} title={`Revoke token ${name}`} size="lg">
      <Form
        verb="Revoke"
        command={`rialto token revoke ${name}`}
        write={write}
        onSubmit={(reason) => write.mutate(reason, { onSuccess: onClose })}
        onClose={onClose}
      >
        <p>Every control plane node refuses the token from now on. This cannot be undone.</p>
      </Form>
    </Modal>
  );
}
