// The page that `rialto login` links to. It needs no session, because it opens one.

import { Button, TextInput } from '@mantine/core';
import { useMutation } from '@tanstack/react-query';
import { type FormEvent, useState } from 'react';
import { beginSingleSignOn } from '../../api/oidc';
import { apiBase, problemFromError } from '../../api/request';
import { useSession } from '../../api/session';
import { SignInError } from './sign-in';

function CodeForm({ request }: { request: string }) {
  const [userCode, setUserCode] = useState('');
  const confirm = useMutation({ mutationFn: () => beginSingleSignOn({ request, userCode }) });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    confirm.mutate();
  };
  return (
    <form onSubmit={submit}>
      <p>
        Enter the code only if your own terminal shows it. Whoever ran <code>rialto login</code>{' '}
        gets your permissions.
      </p>
      {confirm.isError && <SignInError problem={problemFromError(confirm.error)} />}
      <TextInput
        label="Code"
        autoComplete="off"
        autoFocus
        value={userCode}
        onChange={(event) => setUserCode(event.currentTarget.value)}
      />
      <Button type="submit" size="sm" loading={confirm.isPending}>
        Confirm
      </Button>
    </form>
  );
}

function Result({ isConfirmed }: { isConfirmed: boolean }) {
  const { state } = useSession();
  if (state.kind === 'in' && isConfirmed)
    return (
      <p role="status">
        You are signed in as {state.session.actor}. Return to your terminal, or{' '}
        <a href={`${apiBase()}/`}>open the web UI</a>.
      </p>
    );
  return (
    <>
      {'problem' in state && state.problem && <SignInError problem={state.problem} />}
      <p>
        Open the link that <code>rialto login</code> prints.
      </p>
    </>
  );
}

export function ConfirmLogin() {
  const query = new URLSearchParams(location.search);
  const request = query.get('request');
  return (
    <main className="sign-in">
      <div>
        <h1>Sign in the command line</h1>
        {request ? <CodeForm request={request} /> : <Result isConfirmed={query.has('confirmed')} />}
      </div>
    </main>
  );
}
