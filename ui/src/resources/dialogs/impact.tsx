// Shows a plan: which callers would be denied, which calls would fail, and where traffic moves.

import { type Column, DataTable } from '../../components/tables/data-table';
import { MissingReports, Note } from '../../components/panel';
import { Prose } from '../../components/prose';
import { age, callerName, perSecond } from '../../format';
import { PLAN_ROWS_MAX } from '../limits';
import type { Impact, Prediction } from '../plan';
import '../resources.css';

type RateChange = { before: number; after: number };

function rateText({ before, after }: RateChange): string {
  return `${perSecond(before)} → ${perSecond(after)}`;
}

function differs(rates: RateChange): boolean {
  return perSecond(rates.before) !== perSecond(rates.after);
}

function Rows<T>({ title, rows, columns }: { title: string; rows: T[]; columns: Column<T>[] }) {
  if (rows.length === 0) return null;
  return (
    <div className="plan-table">
      <h4>{title}</h4>
      <DataTable
        label={title}
        columns={columns}
        rows={rows.slice(0, PLAN_ROWS_MAX)}
        keyOf={(row) => String(rows.indexOf(row))}
      />
      {rows.length > PLAN_ROWS_MAX && (
        <p className="small dim">
          And {rows.length - PLAN_ROWS_MAX} more, which the command line lists.
        </p>
      )}
    </div>
  );
}

const DENIALS: Column<Impact['denials'][number]>[] = [
  {
    name: 'Caller',
    className: 'wrap',
    cell: ({ caller }) => `${callerName(caller.identity)} in ${caller.cluster}`,
  },
  { name: 'Service', cell: ({ service }) => service },
  { name: 'Denied', cell: ({ extent }) => (extent === 'all' ? 'all calls' : 'some calls') },
  { name: 'Today', isNumber: true, cell: ({ caller }) => perSecond(caller.requestsPerSecond) },
];

const FAILURES: Column<Impact['failures'][number]>[] = [
  { name: 'Calls', cell: ({ service, from }) => `${service} from ${from}` },
  { name: 'Reason', className: 'wrap', cell: ({ reason, code }) => `${reason} (${code})` },
  { name: 'Failing', isNumber: true, cell: (it) => rateText(it.requestsPerSecond) },
];

const STRANDED: Column<Impact['stranded'][number]>[] = [
  { name: 'Service', cell: ({ service }) => service },
  { name: 'Exported today by', cell: ({ clusters }) => clusters.join(', ') },
  { name: 'Callers', isNumber: true, cell: ({ callers }) => callers.length },
];

const MOVES: Column<{ calls: string; to: string; rates: RateChange }>[] = [
  { name: 'Calls', cell: ({ calls }) => calls },
  { name: 'Served by', cell: ({ to }) => to },
  { name: 'Requests', isNumber: true, cell: ({ rates }) => rateText(rates) },
];

const LOADS: Column<Impact['loads'][number]>[] = [
  { name: 'Service', cell: ({ service, cluster }) => `${service} in ${cluster}` },
  { name: 'Requests', isNumber: true, cell: (it) => rateText(it.requestsPerSecond) },
  { name: 'Capacity', isNumber: true, cell: ({ capacity }) => perSecond(capacity ?? 0) },
  { name: 'Over capacity', isNumber: true, cell: ({ overflow }) => rateText(overflow) },
];

export function PredictedImpact({ prediction }: { prediction: Prediction }) {
  if ('problem' in prediction)
    return (
      <Note level="unknown" title="The effect on traffic could not be predicted">
        <p>
          <Prose text={prediction.problem.detail} />
        </p>
      </Note>
    );
  return <ImpactView impact={prediction.impact} />;
}

export function ImpactView({ impact }: { impact: Impact }) {
  const moves = impact.moves.flatMap(({ service, from, destinations }) =>
    destinations
      .filter(({ requestsPerSecond }) => differs(requestsPerSecond))
      .map(({ backend, cluster, requestsPerSecond }) => ({
        calls: `${service} from ${from}`,
        to: `${backend} in ${cluster}`,
        rates: requestsPerSecond,
      })),
  );
  const loads = impact.loads.filter(({ capacity }) => capacity != null);
  return (
    <section className="stack" aria-label="Plan">
      <Verdict impact={impact} />
      <Rows title="Callers that would be denied" rows={impact.denials} columns={DENIALS} />
      <Rows title="Calls that would fail" rows={impact.failures} columns={FAILURES} />
      <Rows title="Services left without a cluster" rows={impact.stranded} columns={STRANDED} />
      <Rows title="Traffic that moves" rows={moves} columns={MOVES} />
      <Rows title="Load against capacity" rows={loads} columns={LOADS} />
      <MissingReports gaps={impact.gaps} />
    </section>
  );
}

/** Green only for a prediction without limits, by which nobody gains access. */
function verdictOf({ disruptive, moves, caveats, gains = [] }: Impact) {
  if (disruptive) return ['failing', 'This would disrupt traffic'] as const;
  if (caveats.some(({ kind }) => kind === 'incomplete'))
    return ['degraded', 'Calls may fail: part of the effect could not be predicted'] as const;
  if (caveats.some(({ kind }) => kind !== 'truncated'))
    return ['unknown', 'No failure was found, within these limits'] as const;
  if (gains.length > 0) return ['idle', 'No call is predicted to fail'] as const;
  return moves.length > 0
    ? (['healthy', 'Traffic moves, and no call is predicted to fail'] as const)
    : (['idle', 'No effect on the observed traffic is predicted'] as const);
}

function Verdict({ impact }: { impact: Impact }) {
  const { caveats, services, overMs } = impact;
  const [level, title] = verdictOf(impact);
  return (
    <Note level={level} title={title}>
      {services > 0 && <p className="small">Based on the traffic of the last {age(overMs)}.</p>}
      {caveats.map(({ text }) => (
        <p key={text} className="small">
          <Prose text={text} />
        </p>
      ))}
    </Note>
  );
}
