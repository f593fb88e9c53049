// Single sign-on. The identity provider returns the browser to `oidc/callback`, and the web UI
// posts the parameters to the control plane, so that the request carries the same-site cookie.

import type { components } from '../api.gen';
import { apiBase, call } from './request';

const RETURN_KEY = 'rialto.returnTo';

export type SignInMethods = components['schemas']['SignInMethods'];
type OidcRedirect = components['schemas']['OidcRedirect'];

/**
 * Remembers the current page, and sends the browser to the identity provider. With `login`, the
 * command line shares the session.
 */
export async function beginSingleSignOn(
  login?: components['schemas']['LoginConfirmation'],
): Promise<void> {
  const path = login ? 'session/login/confirm' : 'session/oidc';
  const { authorizationUrl } = await call<OidcRedirect>('POST', path, login);
  sessionStorage.setItem(RETURN_KEY, location.pathname + (login ? '?confirmed' : location.search));
  location.assign(authorizationUrl);
}

/**
 * Takes the provider's response out of the URL, to keep it out of the browser history, and puts
 * back the address of the page on which the sign-in began.
 */
export function takeCallback(location: Location, history: History, storage: Storage) {
  if (location.pathname !== `${apiBase()}/oidc/callback`) return undefined;
  const query = new URLSearchParams(location.search);
  const path = storage.getItem(RETURN_KEY);
  storage.removeItem(RETURN_KEY);
  // With the origin in front, not even `//host` leads to another site.
  history.replaceState(
    null,
    '',
    location.origin + (path?.startsWith('/') ? path : `${apiBase()}/`),
  );
  return {
    state: query.get('state'),
    code: query.get('code'),
    iss: query.get('iss'),
    error: query.get('error'),
    errorDescription: query.get('error_description'),
  };
}
