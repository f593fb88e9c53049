// The health of a control plane node.

import type { MemberStatus } from '../../api/views';
import { HealthBadge } from '../../components/health-indicators';

export function NodeState({ member: { state, lag, fault } }: { member: MemberStatus }) {
  if (fault) return <HealthBadge level="failing" text={fault.kind.toLowerCase()} />;
  if (state === 'Silent') return <HealthBadge level="failing" text="unreachable" />;
  if (state !== 'Connected') return <HealthBadge level="unknown" text="not seen yet" />;
  return <HealthBadge level="healthy" text={lag ? `${lag} entries behind` : 'up to date'} />;
}
