// Explains why a service is unhealthy: since when, in which clusters, and the health check results.

import type { ServicePage } from '../../api/views';
import { Age } from '../../components/metrics/metrics';
import { ClusterLink } from '../../components/links';
import { Note } from '../../components/panel';
import { Prose } from '../../components/prose';

export function HealthReasons({
  page: { row, sinceMs, reasons },
  at,
}: {
  page: Pick<ServicePage, 'row' | 'sinceMs' | 'reasons'>;
  at: number;
}) {
  return (
    <Note
      level={row.level}
      title={
        <>
          <Prose text={row.text} />
          {sinceMs != null && (
            <>
              , for <Age ms={sinceMs} at={at} suffix="" />
            </>
          )}
        </>
      }
    >
      {reasons.length > 0 && (
        <ul aria-label="Problems by cluster">
          {reasons.map((reason) => (
            <li key={reason.cluster} className="wrap">
              <ClusterLink name={reason.cluster} />: {reason.text}
              {reason.sinceMs != null && (
                <>
                  , for <Age ms={reason.sinceMs} at={at} suffix="" />
                </>
              )}
              {reason.why != null && (
                <>
                  : <Prose text={reason.why} />
                </>
              )}
            </li>
          ))}
        </ul>
      )}
    </Note>
  );
}
