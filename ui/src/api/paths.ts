// Builds view paths: what follows /api/v1/views/, including the query. Equal parameters give equal
// paths, because the path is the key under which a view is cached and streamed.

export type ViewParams = Record<string, string | number | undefined>;

export function viewPath(path: string, params: ViewParams = {}): string {
  const query = new URLSearchParams();
  for (const name of Object.keys(params).sort()) {
    const value = params[name];
    if (value !== undefined && value !== '') query.set(name, String(value));
  }
  const text = query.toString();
  return text === '' ? path : `${path}?${text}`;
}

/** The time ranges that rates can cover, in the API's notation. */
export const RANGES = ['1m', '5m'] as const;
export type Range = (typeof RANGES)[number];
/** Any time range. Beyond five minutes only charts are available, up to a limit the API sets. */
export type Span = `${number}${'m' | 'h'}`;
/** The preset time ranges. */
export const SPANS = [...RANGES, '1h', '6h', '24h', '168h'] as const;

/** Converts user input such as `90 min`, `36h` or `14 d` to the API's notation. */
export function parseSpan(input: unknown): Span | undefined {
  const [, number, unit] = /^([1-9]\d{0,5}) *(min|m|h|d)$/.exec(String(input).trim()) ?? [];
  if (unit === undefined) return undefined;
  if (unit === 'd') return `${Number(number) * 24}h`;
  return `${Number(number)}${unit === 'h' ? 'h' : 'm'}`;
}

/** Returns the range if views can serve it (five minutes or less), otherwise undefined. */
export function recentSpan(over: Span | undefined): Span | undefined {
  return /^[1-5]m$/.test(over ?? '') ? over : undefined;
}

export const views = {
  overview: (over?: Span) => viewPath('overview', { over: recentSpan(over) }),
  services: (params: ViewParams) => viewPath('services', params),
  service: (namespace: string, name: string, over?: Span) =>
    viewPath(`namespaces/${encodeURIComponent(namespace)}/services/${encodeURIComponent(name)}`, {
      over: recentSpan(over),
    }),
  clusters: (over?: Range) => viewPath('clusters', { over }),
  cluster: (name: string, over?: Range) =>
    viewPath(`clusters/${encodeURIComponent(name)}`, { over }),
  topology: (params: ViewParams) => viewPath('topology', params),
  map: (params: ViewParams) => viewPath('map', params),
  changes: (params: ViewParams) => viewPath('changes', params),
};
