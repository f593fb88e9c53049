// The tabs of a service's page, in their order, by their name in the URL.

export const SERVICE_TABS = {
  overview: 'Overview',
  endpoints: 'Endpoints',
  callers: 'Callers',
  calls: 'Live calls',
  routing: 'Routing',
  policies: 'Policies',
  api: 'API',
  changes: 'Changes',
} as const;

export type ServiceTab = keyof typeof SERVICE_TABS;

export const SERVICE_TAB_IDS = Object.keys(SERVICE_TABS) as ServiceTab[];
