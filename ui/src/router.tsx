// The routes of the web UI. Filters and positions are in the query string, so that a shared link
// shows the same view.

import {
  createRootRoute,
  createRoute,
  createRouter,
  lazyRouteComponent,
} from '@tanstack/react-router';
import { RANGES, type Range, type Span, parseSpan } from './api/paths';
import { apiBase } from './api/request';
import type { Level } from './api/views';
import type { ChangesSearch } from './components/changes';
import { AccountPage } from './pages/access/account';
import { ErrorPage } from './pages/error-page';
import { NotFound } from './pages/not-found';
import { OverviewPage } from './pages/overview/overview';
import { Root } from './pages/root';
import { SERVICE_TAB_IDS, type ServiceTab } from './pages/services/service-tabs';
import { DETAILS, type TopologySearch } from './pages/topology/search';
import { lazyChunk } from './components/lazy-chunk';

type Search = Record<string, unknown>;

export interface RangeSearch {
  over?: Range;
}
export interface SpanSearch {
  over?: Span;
}
export interface ServiceSearch extends SpanSearch {
  tab?: ServiceTab;
  act?: (typeof SERVICE_ACTS)[number];
}
export interface ServicesSearch extends RangeSearch {
  search?: string;
  cluster?: string;
  workspace?: string;
  health?: Level;
  sort?: (typeof SORTS)[number];
  from?: string;
}
export interface AccessSearch {
  search?: string;
  by?: 'namespace';
  offset?: number;
}

function text(value: unknown): string | undefined {
  if (typeof value === 'number') return String(value);
  return typeof value === 'string' && value !== '' ? value : undefined;
}

function oneOf<T extends string>(value: unknown, options: readonly T[]): T | undefined {
  return options.find((one) => one === value);
}

const LEVELS = ['healthy', 'degraded', 'failing', 'idle', 'unknown', 'draining'] as const;
const SERVICE_ACTS = ['shift', 'start-fault', 'stop-faults'] as const;
export const SORTS = ['health', 'name', 'requests', 'errors'] as const;

const root = createRootRoute({ component: Root, notFoundComponent: NotFound });

const overview = createRoute({
  getParentRoute: () => root,
  path: '/',
  validateSearch: (search: Search): SpanSearch => ({ over: parseSpan(search.over) }),
  component: OverviewPage,
});

const services = createRoute({
  getParentRoute: () => root,
  path: '/services',
  validateSearch: (search: Search): ServicesSearch => ({
    search: text(search.search),
    cluster: text(search.cluster),
    workspace: text(search.workspace),
    health: oneOf(search.health, LEVELS),
    sort: oneOf(search.sort, SORTS),
    from: text(search.from),
    over: oneOf(search.over, RANGES),
  }),
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/services/services')),
    'ServicesPage',
  ),
});

const service = createRoute({
  getParentRoute: () => root,
  path: '/services/$namespace/$name',
  validateSearch: (search: Search): ServiceSearch => ({
    tab: oneOf(search.tab, SERVICE_TAB_IDS),
    act: oneOf(search.act, SERVICE_ACTS),
    over: parseSpan(search.over),
  }),
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/services/service')),
    'ServicePageView',
  ),
});

const clusters = createRoute({
  getParentRoute: () => root,
  path: '/clusters',
  validateSearch: (search: Search): RangeSearch & { act?: 'join' } => ({
    act: oneOf(search.act, ['join'] as const),
    over: oneOf(search.over, RANGES),
  }),
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/clusters/clusters')),
    'ClustersPage',
  ),
});

const cluster = createRoute({
  getParentRoute: () => root,
  path: '/clusters/$name',
  validateSearch: (search: Search): RangeSearch => ({ over: oneOf(search.over, RANGES) }),
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/clusters/cluster')),
    'ClusterPageView',
  ),
});

const topology = createRoute({
  getParentRoute: () => root,
  path: '/topology',
  validateSearch: (search: Search): TopologySearch => ({
    search: text(search.search),
    cluster: text(search.cluster),
    workspace: text(search.workspace),
    level: oneOf(search.level, LEVELS),
    namespace: text(search.namespace),
    service: text(search.service),
    detail: oneOf(search.detail, DETAILS),
    show: oneOf(search.show, ['table'] as const),
    over: oneOf(search.over, RANGES),
  }),
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/topology/topology')),
    'TopologyPage',
  ),
});

const access = createRoute({
  getParentRoute: () => root,
  path: '/access',
  validateSearch: (search: Search): AccessSearch => ({
    search: text(search.search),
    by: oneOf(search.by, ['namespace'] as const),
    offset: /^[1-9]\d{0,8}$/.test(String(search.offset)) ? Number(search.offset) : undefined,
  }),
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/access/access-matrix')),
    'AccessMatrixPage',
  ),
});

const teams = createRoute({
  getParentRoute: () => root,
  path: '/teams',
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/access/teams')),
    'TeamsPage',
  ),
});

const tokens = createRoute({
  getParentRoute: () => root,
  path: '/tokens',
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/access/tokens')),
    'TokensPage',
  ),
});

const controlPlane = createRoute({
  getParentRoute: () => root,
  path: '/control-plane',
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/control-plane/control-plane')),
    'ControlPlanePage',
  ),
});

const account = createRoute({
  getParentRoute: () => root,
  path: '/account',
  component: AccountPage,
});

const changes = createRoute({
  getParentRoute: () => root,
  path: '/changes',
  validateSearch: (search: Search): ChangesSearch => ({
    by: oneOf(search.by, ['all'] as const),
    before: text(search.before),
    subject: text(search.subject),
    open: text(search.open),
    search: text(search.search),
    from: text(search.from),
    to: text(search.to),
  }),
  component: lazyRouteComponent(
    lazyChunk(() => import('./pages/changes/changes')),
    'ChangesPage',
  ),
});

const resources = createRoute({
  getParentRoute: () => root,
  path: '/resources',
  component: lazyRouteComponent(
    lazyChunk(() => import('./resources/pages/index-page')),
    'ResourcesPage',
  ),
});

const resourceKind = createRoute({
  getParentRoute: () => root,
  path: '/resources/$kind',
  validateSearch: (search: Search): { namespace?: string; service?: string; act?: 'create' } => ({
    namespace: text(search.namespace),
    service: text(search.service),
    act: oneOf(search.act, ['create'] as const),
  }),
  component: lazyRouteComponent(
    lazyChunk(() => import('./resources/pages/list-page')),
    'KindPage',
  ),
});

const resource = createRoute({
  getParentRoute: () => root,
  path: '/resources/$kind/$name',
  validateSearch: (search: Search): { namespace?: string; act?: 'edit' } => ({
    namespace: text(search.namespace),
    act: oneOf(search.act, ['edit'] as const),
  }),
  component: lazyRouteComponent(
    lazyChunk(() => import('./resources/pages/object-page')),
    'ObjectPage',
  ),
});

export const router = createRouter({
  routeTree: root.addChildren([
    overview,
    services,
    service,
    clusters,
    cluster,
    topology,
    access,
    teams,
    tokens,
    controlPlane,
    account,
    changes,
    resources,
    resourceKind,
    resource,
  ]),
  basepath: apiBase() || '/',
  // Values stay as they are typed: `1.10` is a revision, not a number.
  parseSearch: (search) => Object.fromEntries(new URLSearchParams(search)),
  stringifySearch: (search) => {
    const query = new URLSearchParams();
    for (const [name, value] of Object.entries(search))
      if (value !== undefined && value !== '') query.set(name, String(value));
    const whole = query.toString();
    return whole === '' ? '' : `?${whole}`;
  },
  defaultPreload: 'intent',
  defaultErrorComponent: ErrorPage,
  scrollRestoration: false,
});

declare module '@tanstack/react-router' {
  interface Register {
    router: typeof router;
  }
}
