// The failures and warnings of `rialto check`.

import type { Check } from '../../api/views';
import { HealthBadge } from '../../components/health-indicators';
import { Panel } from '../../components/panel';
import { Prose } from '../../components/prose';

export function ChecksPanel({ checks }: { checks: Check[] }) {
  if (checks.length === 0) return null;
  const failed = checks.filter(({ level }) => level === 'failed').length;
  const warnings = checks.length - failed;
  return (
    <Panel
      title="Checks"
      note={<Prose text="from a recent `rialto check`; may lag behind this page" />}
      isFlush
    >
      <details open={failed > 0}>
        <summary className="checks-summary">
          {[failed > 0 && `${failed} failed`, warnings > 0 && `${warnings} with a warning`]
            .filter(Boolean)
            .join(', ')}
        </summary>
        <ul>
          {checks.map(({ level, text, fix }) => (
            <li key={text} className="check">
              <HealthBadge level={level === 'failed' ? 'failing' : 'degraded'} text={text} />
              {fix != null && (
                <p className="small wrap">
                  What to do: <Prose text={fix} />
                </p>
              )}
            </li>
          ))}
        </ul>
      </details>
    </Panel>
  );
}
