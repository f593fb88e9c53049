// What the map shows, as its query string says it.

import type { Range } from '../../api/paths';
import type { Level } from '../../api/views';

export const DETAILS = ['clusters', 'namespaces', 'services'] as const;

export interface TopologySearch {
  over?: Range;
  search?: string;
  cluster?: string;
  workspace?: string;
  level?: Level;
  namespace?: string;
  /** `NAMESPACE/NAME` */
  service?: string;
  detail?: (typeof DETAILS)[number];
  show?: 'table';
}
