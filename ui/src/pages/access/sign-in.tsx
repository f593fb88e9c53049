// The sign-in form. Also shown while the control plane is unreachable at startup.
import { Button, PasswordInput } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { type FormEvent, useState } from 'react';
import { type SignInMethods, beginSingleSignOn } from '../../api/oidc';
import { call, problemFromError, unreachable } from '../../api/request';
import { useSession } from '../../api/session';
import type { Problem } from '../../api/views';
import { Note } from '../../components/panel';
import { Prose } from '../../components/prose';
import mark from '../../style/mark.svg';

/** The key of the only query that needs no session. */
export const SIGN_IN_METHODS = 'session/methods';

export function SignInError({ problem }: { problem: Problem }) {
  return (
    <div role="alert">
      <Note level="failing" title={problem.title}>
        <p>
          <Prose text={problem.detail} />
        </p>
        {problem.hint != null && (
          <p>
            <Prose text={problem.hint} />
          </p>
        )}
      </Note>
    </div>
  );
}

/** Shows nothing if single sign-on is not configured. */
function SingleSignOn({ onProblem }: { onProblem: (problem: Problem | undefined) => void }) {
  const [isBusy, setBusy] = useState(false);
  const methods = useQuery({
    queryKey: [SIGN_IN_METHODS],
    queryFn: ({ signal }) => call<SignInMethods>('GET', 'session/methods', undefined, signal),
  });
  const externalUrl = methods.data?.oidc?.externalUrl;
  if (externalUrl === undefined) return null;

  const begin = () => {
    setBusy(true);
    onProblem(undefined);
    beginSingleSignOn()
      .catch((error: unknown) => onProblem(problemFromError(error)))
      .finally(() => setBusy(false));
  };
  return (
    <>
      {new URL(externalUrl).origin === location.origin ? (
        <Button size="sm" loading={isBusy} onClick={begin}>
          Sign in with single sign-on
        </Button>
      ) : (
        // The provider returns the browser to that address, where this one's cookie is missing.
        <p>
          Single sign-on is available at <a href={externalUrl}>{externalUrl}</a>.
        </p>
      )}
      <p className="small dim">Or sign in with a token.</p>
    </>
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
        hint: 'Paste an API token or the administrator token.',
      });
      return;
    }
    setBusy(true);
    setRefused(undefined);
    try {
      await signIn({ token: token.trim() });
    } catch (error) {
      setRefused(problemFromError(error));
    } finally {
      setBusy(false);
    }
  };

  return (
    <main className="sign-in">
      <div>
        <div className="row" style={{ gap: 12 }}>
          <img src={mark} alt="" width="32" height="32" />
          <h1>
            {state.kind === 'unreachable'
              ? 'The control plane is unavailable'
              : 'Sign in to Rialto'}
          </h1>
        </div>
        {state.kind === 'out' && state.ended && !problem && (
          <Note level="unknown" title="The session has ended">
            <p>Sign in again to continue where you left off.</p>
          </Note>
        )}
        {problem && <SignInError problem={problem} />}
        {state.kind !== 'unreachable' && <SingleSignOn onProblem={setRefused} />}
        {state.kind === 'unreachable' ? (
          <div>
            <Button onClick={retry}>Retry now</Button>
          </div>
        ) : (
          <form onSubmit={(event) => void submit(event)}>
            <PasswordInput
              label="Token"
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
              Use an API token, or the administrator token, which is in the file named by{' '}
              <code>adminTokenFile</code> in the control plane's configuration. The demo prints a
              link that signs you in.
            </p>
          </form>
        )}
      </div>
    </main>
  );
}
