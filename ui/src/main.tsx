// Entry point: sets up the theme, query cache and session, then renders sign-in or the router.
import './style/mantine.css';
import './style/tokens.css';
import './style/base.css';
import './components/components.css';
import { MantineProvider } from '@mantine/core';
import { QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { RouterProvider } from '@tanstack/react-router';
import { StrictMode, useEffect } from 'react';
import { createRoot } from 'react-dom/client';
import { PermissionsProvider } from './api/permissions';
import { ApiError, apiBase } from './api/request';
import { SessionProvider, useSession } from './api/session';
import { LiveProvider } from './live/live';
import { ConfirmLogin } from './pages/access/confirm-login';
import { SIGN_IN_METHODS, SignIn } from './pages/access/sign-in';
import { router } from './router';
import { theme, variables } from './style/theme';

const nonce = document.querySelector('meta[name="csp-nonce"]')?.getAttribute('content') ?? '';
// Mantine's scroll lock reads the CSP nonce for its style tags only from this global.
Object.assign(globalThis, { __webpack_nonce__: nonce });

const client = new QueryClient({
  defaultOptions: {
    queries: {
      // The stream keeps views fresh. Views that no page shows are soon dropped from the cache.
      staleTime: 5_000,
      gcTime: 60_000,
      refetchOnWindowFocus: false,
      retry: (failures, error) =>
        failures < 3 &&
        !(error instanceof ApiError && error.problem.status >= 400 && error.problem.status < 500),
    },
  },
});

function Root() {
  const { state, expire } = useSession();
  // The next user of this tab must not see what the previous one could read.
  useEffect(() => {
    if (state.kind !== 'out') return;
    // The sign-in page has just started its own query, and removing that would cancel it.
    client.removeQueries({ predicate: (query) => query.queryKey[0] !== SIGN_IN_METHODS });
    client.getMutationCache().clear();
  }, [state.kind]);
  if (state.kind === 'asking') return null;
  if (location.pathname === `${apiBase()}/login`) return <ConfirmLogin />;
  if (state.kind !== 'in') return <SignIn />;
  return (
    <LiveProvider onUnauthorized={expire}>
      <PermissionsProvider onUnauthorized={expire}>
        <RouterProvider router={router} />
      </PermissionsProvider>
    </LiveProvider>
  );
}

const element = document.getElementById('root');
if (!element) throw new Error('index.html has no element "root"');
createRoot(element).render(
  <StrictMode>
    <MantineProvider
      theme={theme}
      cssVariablesResolver={variables}
      defaultColorScheme="auto"
      getStyleNonce={() => nonce}
    >
      <QueryClientProvider client={client}>
        <SessionProvider>
          <Root />
        </SessionProvider>
      </QueryClientProvider>
    </MantineProvider>
  </StrictMode>,
);
