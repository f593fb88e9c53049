// A diagram of one service's traffic: its callers on the left, the serving clusters on the right.

import type { Level, Maybe, Rates, ServicePage } from '../../api/views';
import { HealthIcon } from '../../components/health-indicators';
import { Panel } from '../../components/panel';
import { age, callerName, failures, perSecond } from '../../format';
import { LEVEL_LABELS } from '../../health';
import './service-flow.css';

/** Boxes on one side. If there are more, the last box sums up the rest. */
const BOXES_MAX = 4;

type Counts = Pick<Rates, 'requests' | 'errors' | 'requestsPerSecond'>;
export interface FlowBox extends Counts {
  name: string;
  where?: string;
  level?: Level;
}

function sum(all: Maybe<Counts>[]): Counts {
  const total = (field: keyof Counts) => all.reduce((sum, one) => sum + (one?.[field] ?? 0), 0);
  return {
    requests: total('requests'),
    errors: total('errors'),
    requestsPerSecond: total('requestsPerSecond'),
  };
}

/** Keeps the busiest boxes, in their given order, so that they do not swap as rates fluctuate. */
function busiest(boxes: FlowBox[]): FlowBox[] {
  if (boxes.length <= BOXES_MAX) return boxes;
  const rest = boxes.toSorted((a, b) => b.requests - a.requests).slice(BOXES_MAX - 1);
  const kept = boxes.filter((box) => !rest.includes(box));
  return [...kept, { name: `${rest.length} more`, ...sum(rest) }];
}

export function callerBoxes(callers: ServicePage['callers']): FlowBox[] {
  const groups = new Map<string, FlowBox>();
  for (const { identity, cluster, rates } of callers) {
    const name = callerName(identity);
    const key = `${name} ${cluster}`;
    groups.set(key, { name, where: cluster, ...sum([groups.get(key), rates]) });
  }
  return busiest([...groups.keys()].sort().flatMap((key) => groups.get(key) ?? []));
}

/** The clusters that export the service or served its calls, and the calls that none served. */
export function clusterBoxes(
  clusters: ServicePage['row']['clusters'],
  flows: ServicePage['traffic']['flows'],
): FlowBox[] {
  const exporters = clusters.filter(({ exported }) => exported).map(({ name }) => name);
  const names = [...new Set([...exporters, ...flows.flatMap(({ to }) => to ?? [])])].sort();
  const servedBy = (name: string | undefined) =>
    sum(flows.filter(({ to }) => (to ?? undefined) === name).map(({ rates }) => rates));
  const boxes = names.map((name) => ({
    name,
    level: clusters.find((one) => one.name === name)?.level,
    ...servedBy(name),
  }));
  const unserved = servedBy(undefined);
  return [
    ...busiest(boxes),
    ...(unserved.requests > 0 ? [{ name: 'not served', ...unserved }] : []),
  ];
}

export function RequestFlow({ page: { row, callers, traffic } }: { page: ServicePage }) {
  const from = callerBoxes(callers);
  const to = clusterBoxes(row.clusters, traffic.flows);
  const service = { name: row.name, level: row.level, ...sum([traffic.now]) };
  return (
    <Panel title="Request flow" note={`last ${age(traffic.overMs)}`}>
      <div className="flow">
        <Boxes title="Called by" boxes={from} none="no callers" />
        <Connectors boxes={from} side="from" />
        <Boxes title="Service" boxes={[service]} none="" />
        <Connectors boxes={to} side="to" />
        <Boxes title="Served in" boxes={to} none="no cluster exports it" />
      </div>
    </Panel>
  );
}

function Boxes({ title, boxes, none }: { title: string; boxes: FlowBox[]; none: string }) {
  return (
    <div className="flow-column">
      <p className="eyebrow">{title}</p>
      <ul>
        {boxes.map((box) => (
          <li key={`${box.name} ${box.where}`} className="flow-box" data-idle={box.requests === 0}>
            <span className="flow-name" title={box.name}>
              {box.level && <HealthIcon level={box.level} />}
              <b>{box.name}</b>
              {box.level && <span className="visually-hidden">{LEVEL_LABELS[box.level]}</span>}
            </span>
            <small>
              {box.where !== undefined && `${box.where} · `}
              {box.requests === 0 ? 'no requests' : perSecond(box.requestsPerSecond)}
              {box.errors > 0 && <span className="flow-errors"> · {failures(box)}</span>}
            </small>
          </li>
        ))}
        {boxes.length === 0 && (
          <li className="flow-box dim" data-idle>
            {none}
          </li>
        )}
      </ul>
    </div>
  );
}

/** A curve per box, as thick as its share of the requests. One unit of height is one box. */
function Connectors({ boxes, side }: { boxes: FlowBox[]; side: 'from' | 'to' }) {
  const total = Math.max(1, sum(boxes).requests);
  const rows = Math.max(1, boxes.length);
  return (
    <svg
      className="flow-connectors"
      viewBox={`0 0 2 ${rows}`}
      preserveAspectRatio="none"
      style={{ '--rows': rows } as React.CSSProperties}
      aria-hidden="true"
    >
      {boxes.map(({ requests }, index) => {
        const [left, right] = side === 'from' ? [index + 0.5, rows / 2] : [rows / 2, index + 0.5];
        return (
          <path
            key={index}
            d={`M0,${left}C1,${left} 1,${right} 2,${right}`}
            data-idle={requests === 0}
            strokeWidth={1.5 + (7 * requests) / total}
          />
        );
      })}
    </svg>
  );
}
