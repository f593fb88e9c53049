// The REST client. Resolves paths relative to `<base>`, sends the CSRF token, and turns failures
// into `Problem` values that a component can display.

import createClient from 'openapi-fetch';
import type { paths } from '../api.gen';
import type { Problem } from './views';

const GUARDED = new Set(['POST', 'PUT', 'DELETE', 'PATCH']);
let guard: string | undefined;

/** Sets the session's CSRF token, which is sent with every mutating request. */
export function setGuard(csrf: string | undefined): void {
  guard = csrf;
}

export class Refused extends Error {
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.detail || problem.title);
    this.problem = problem;
  }
}

export function apiBase(): string {
  return new URL('.', document.baseURI).pathname.replace(/\/$/, '');
}

export function apiPath(path: string): string {
  return `${apiBase()}/api/v1/${path}`;
}

/** The problem to show when there was no response, or an unreadable one. */
export function unreachable(): Problem {
  return {
    type: 'about:blank',
    title: 'The control plane is unreachable',
    status: 0,
    code: 'RIA6001',
    detail: 'The address that served the web UI did not respond.',
    hint: 'Check the network and that a control plane node is running there. The web UI retries automatically.',
  };
}

export async function problemOf(answer: Response): Promise<Problem> {
  const body: unknown = await answer.json().catch(() => undefined);
  if (isProblem(body)) return body;
  return {
    ...unreachable(),
    status: answer.status,
    title: `The server responded with ${answer.status} ${answer.statusText}`,
    detail: 'The response contained no details.',
  };
}

/** The problem to show for a caught error. */
export function problemIn(error: unknown): Problem {
  return error instanceof Refused ? error.problem : unreachable();
}

export function isProblem(value: unknown): value is Problem {
  return typeof value === 'object' && value !== null && 'title' in value && 'status' in value;
}

function guarded(input: Request): Promise<Response> {
  if (guard && GUARDED.has(input.method)) input.headers.set('X-Rialto-CSRF', guard);
  return fetch(input);
}

/** An untyped request, for the paths that the typed client lacks: views and sessions. */
export async function call<T>(
  method: string,
  path: string,
  body?: unknown,
  signal?: AbortSignal,
): Promise<T> {
  const headers = new Headers({ Accept: 'application/json' });
  if (body !== undefined) headers.set('Content-Type', 'application/json');
  const request = new Request(apiPath(path), {
    method,
    headers,
    signal,
    credentials: 'same-origin',
    cache: 'no-store',
    body: body === undefined ? undefined : JSON.stringify(body),
  });
  const answer = await guarded(request).catch((error: unknown) => {
    if (signal?.aborted) throw error;
    throw new Refused(unreachable());
  });
  if (!answer.ok) throw new Refused(await problemOf(answer));
  return (answer.status === 204 ? undefined : await answer.json()) as T;
}

/** Typed by api/openapi.json: a path that the API does not have does not compile. */
export const api = createClient<paths>({
  baseUrl: typeof document === 'undefined' ? '' : apiBase(),
  fetch: guarded,
  // Custom methods are written `NAME:verb` in the last segment, so the colon must not be escaped.
  pathSerializer: (pathname, params) =>
    Object.entries(params).reduce(
      (path, [name, value]) =>
        path.replace(`{${name}}`, encodeURIComponent(String(value)).replaceAll('%3A', ':')),
      pathname,
    ),
});

/** Returns the data of a typed client's response, or throws its problem as an `ApiError`. */
export async function take<T>(
  answer: Promise<{ data?: T; error?: unknown; response: Response }>,
): Promise<T> {
  const { data, error } = await answer.catch(() => {
    throw new Refused(unreachable());
  });
  if (error !== undefined) throw new Refused(isProblem(error) ? error : unreachable());
  return data as T;
}
