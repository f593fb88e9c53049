// The top of a service's page: whether it works, since when, the probable causes, and what changed.

import { Link } from '@tanstack/react-router';
import type { ProbableCause, ServicePage } from '../../api/views';
import { changeSearch } from '../../components/changes';
import { HealthIcon } from '../../components/health-indicators';
import { RefLink } from '../../components/links';
import { Age } from '../../components/metrics/metrics';
import { Prose } from '../../components/prose';
import { age } from '../../format';
import { LEVEL_LABELS, PROBLEM_LEVELS } from '../../health';
import { SERVICE_TABS } from './service-tabs';

type Status = Pick<ServicePage, 'row' | 'sinceMs' | 'causes' | 'changes' | 'suspectChange'> & {
  traffic: Pick<ServicePage['traffic'], 'overMs'>;
};

export function ServiceStatus({
  page: { row, sinceMs, causes, changes, suspectChange, traffic },
  at,
}: {
  page: Status;
  at: number;
}) {
  const hasProblem = PROBLEM_LEVELS.has(row.level);
  const suspect = changes.find(({ revision }) => revision === suspectChange);
  return (
    <section className="panel service-status" data-level={row.level} aria-label="Status">
      <div className="service-verdict">
        <HealthIcon level={row.level} />
        <h2>{LEVEL_LABELS[row.level]}</h2>
        <p className="wrap">
          <Prose text={row.text} />
          {hasProblem && sinceMs != null && (
            <>
              , for <Age ms={sinceMs} at={at} suffix="" />
            </>
          )}
        </p>
      </div>
      {causes.length > 0 && (
        <div className="service-findings">
          <h3 className="eyebrow">
            {hasProblem ? 'Why' : 'Worth a look'}
            <small>last {age(traffic.overMs)}</small>
          </h3>
          <ul aria-label="Probable causes">
            {causes.map((cause, index) => (
              <Cause key={index} cause={cause} />
            ))}
          </ul>
        </div>
      )}
      {suspect && (
        <div className="service-findings">
          <h3 className="eyebrow">Just before</h3>
          <div className="finding">
            <i className="change-glyph" />
            <div className="wrap">
              <p className="strong">{suspect.summary}</p>
              <p className="small dim">
                <Age ms={suspect.ageMs} at={at} />, by {suspect.actor}
                {suspect.reason != null && `: ${suspect.reason}`}
              </p>
            </div>
            <p className="finding-links">
              <Link to="/changes" search={changeSearch(suspect)}>
                {suspect.undo ? 'Review or revert' : 'Review'}
              </Link>
            </p>
          </div>
        </div>
      )}
    </section>
  );
}

function Cause({ cause: { level, text, detail, subject, topic } }: { cause: ProbableCause }) {
  return (
    <li className="finding">
      <HealthIcon level={level} />
      <div className="wrap">
        <p className="strong">
          <Prose text={text} />
        </p>
        {detail != null && (
          <p className="small dim">
            <Prose text={detail} />
          </p>
        )}
      </div>
      <p className="finding-links">
        {subject && <RefLink of={subject} />}
        {topic && (
          <Link to="." search={(search) => ({ ...search, tab: topic })}>
            {SERVICE_TABS[topic]}
          </Link>
        )}
      </p>
    </li>
  );
}
