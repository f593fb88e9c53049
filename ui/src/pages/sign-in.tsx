// The sign-in form. Also shown while the control plane is unreachable at startup.
import { Button, PasswordInput } from '@mantine/core';
import { type FormEvent, useState } from 'react';
import { ApiError, unreachable } from '../api/request';
import { useSession } from '../api/session';
import type { Problem } from '../api/views';
import { Note } from '../components/panel';
import mark from '../style/mark.svg';

function SignInError({ problem }: { problem: Problem }) {
  return (
    <div role="alert">
      <Note level="failing" title={problem.title}>
        <p>{problem.detail}</p>
        {problem.hint != null && <p>{problem.hint}</p>}
      </Note>
    </div>
  );
}

export function SignIn() {
  const { state, signIn, retry } = useSession();
  const [token, setToken] = useState('');
  const [isBusy, setBusy] = useState(false);
  const [refused, setRefused] = useState<Problem>();
  const problem =
    refused ?? (state.kind === 'out' || state.kind === 'unreachable' ? state.problem : undefined);

  const submit = async (event: FormEvent) => {
    event.preventDefault();
    if (token.trim() === '') {
      setRefused({
        ...unreachable(),
        status: 401,
        title: 'A token is required',
        detail: 'The field is empty.',
        hint: 'Paste the administrator token.',
      });
      return;
    }
    setBusy(true);
    setRefused(undefined);
    try {
      await signIn({ token: token.trim() });
    } catch (error) {
      setRefused(error instanceof ApiError ? error.problem : unreachable());
    } finally {
      setBusy(false);
    }
  };

  return (
    <main className="sign-in">
      <div>
        <div className="row" style={{ gap: 12 }}>
          <img src={mark} alt="" width="32" height="32" />
          <h1>Sign in to Rialto</h1>
        </div>
        {state.kind === 'out' && state.ended && !problem && (
          <Note level="unknown" title="The session has ended">
            <p>Sign in again to continue where you left off.</p>
          </Note>
        )}
        {problem && <SignInError problem={problem} />}
        {state.kind === 'unreachable' ? (
          <div>
            <Button onClick={retry}>Retry now</Button>
          </div>
        ) : (
          <form onSubmit={(event) => void submit(event)}>
            <PasswordInput
              label="Administrator token"
              autoComplete="current-password"
              autoFocus
              value={token}
              onChange={(event) => setToken(event.currentTarget.value)}
              visibilityToggleButtonProps={{ 'aria-label': 'Show the token', tabIndex: 0 }}
            />
            <Button type="submit" size="sm" loading={isBusy}>
              Sign in
            </Button>
            <p className="small dim">
              The token is in the file named by <code>adminTokenFile</code> in the control plane's
              configuration. The demo prints a link that signs you in.
            </p>
          </form>
        )}
      </div>
    </main>
  );
}
