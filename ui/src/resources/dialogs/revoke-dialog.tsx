// Deletes an object that stands for a credential: a host or a token. That has no plan and no undo.

import { useQueryClient } from '@tanstack/react-query';
import { useRef } from 'react';
import { ActionDialog } from '../../components/action';
import { deleteCommand } from '../commands';
import type { Document } from '../document';
import { writeObject } from '../objects';
import { getIn } from '../value';

function effectOf({ kind, spec }: Document): string {
  if (kind === 'JoinToken')
    return 'Nobody can join with the token any more. Those who have joined stay.';
  if (kind !== 'Host') return 'Every control plane node refuses the token from now on.';
  return getIn(spec, ['grant'])
    ? 'The gateways refuse its certificate and reset its connections. It needs another token to join again.'
    : 'It gets no more calls, and what only it listed is withdrawn. Its certificates stay valid, so rotate the fleet’s CA if it was compromised.';
}

export function RevokeDialog({
  document,
  onClose,
}: {
  document: Document;
  onClose: (isWritten: boolean) => void;
}) {
  const client = useQueryClient();
  const isWritten = useRef(false);
  const { kind, metadata } = document;
  const write = async (isPreview: boolean, reason: string) => {
    const plural = `${kind.toLowerCase()}s`;
    const written = await writeObject({ plural }, { before: document }, { isPreview, reason });
    isWritten.current ||= !isPreview;
    return { ...written, command: deleteCommand(kind, metadata.name, reason) };
  };
  return (
    <ActionDialog
      title={`Revoke ${kind} ${metadata.name}`}
      verb="Revoke"
      isFinal
      inputs={[]}
      preview={(reason) => write(true, reason)}
      apply={(reason) => write(false, reason)}
      describe={() => <p>{effectOf(document)} This cannot be undone.</p>}
      onClose={() => {
        void client.invalidateQueries({ queryKey: ['objects'] });
        onClose(isWritten.current);
      }}
    />
  );
}
