// The top-level pages, for the navigation, the shortcuts and the "Jump to" dialog.

import type { ComponentType } from 'react';
import {
  ChangesIcon,
  ClustersIcon,
  ControlPlaneIcon,
  MatrixIcon,
  OverviewIcon,
  ResourcesIcon,
  ServicesIcon,
  TeamsIcon,
  TokenIcon,
  TopologyIcon,
} from '../icons';

export interface Page {
  to: string;
  name: string;
  group: (typeof GROUPS)[number];
  /** Pressed after `g`. */
  key: string;
  Icon: ComponentType;
  /** The kind that a user must be able to read somewhere. */
  reads?: string;
}

export const GROUPS = ['Observe', 'Configure', 'Administer'] as const;

// prettier-ignore
export const PAGES: Page[] = [
  { to: '/', name: 'Overview', group: 'Observe', key: 'o', Icon: OverviewIcon, reads: 'Service' },
  { to: '/topology', name: 'Topology', group: 'Observe', key: 't', Icon: TopologyIcon, reads: 'Service' },
  { to: '/services', name: 'Services', group: 'Observe', key: 's', Icon: ServicesIcon, reads: 'Service' },
  { to: '/clusters', name: 'Clusters', group: 'Observe', key: 'c', Icon: ClustersIcon, reads: 'Cluster' },
  { to: '/resources', name: 'Resources', group: 'Configure', key: 'r', Icon: ResourcesIcon },
  { to: '/access', name: 'Access matrix', group: 'Configure', key: 'a', Icon: MatrixIcon, reads: 'AccessPolicy' },
  { to: '/changes', name: 'Changes', group: 'Configure', key: 'h', Icon: ChangesIcon },
  { to: '/teams', name: 'Teams', group: 'Administer', key: 'e', Icon: TeamsIcon, reads: 'Workspace' },
  { to: '/tokens', name: 'API tokens', group: 'Administer', key: 'k', Icon: TokenIcon, reads: 'ApiToken' },
  { to: '/control-plane', name: 'Control plane', group: 'Administer', key: 'p', Icon: ControlPlaneIcon, reads: 'Federation' },
];

/** The top-level page that a path belongs to. */
export function pageAt(path: string): Page | undefined {
  return PAGES.find(({ to }) => path === to || path.startsWith(`${to}/`));
}
