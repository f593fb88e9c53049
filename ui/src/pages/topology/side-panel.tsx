// Beside the map: what needs attention, the links between clusters, and the legend.
import { Link } from '@tanstack/react-router';
import { memo } from 'react';
import type { Level, MapView } from '../../api/views';
import { HealthIcon } from '../../components/health-indicators';
import { Prose } from '../../components/prose';
import { age, count } from '../../format';
import { LEVEL_LABELS } from '../../health';
import type { TopologySearch } from './search';
import { serviceMap, servicePage } from './places';

const LINKS_SHOWN = 6;
const LINES: [Level, boolean, string][] = [
  ['healthy', false, 'calls within a cluster'],
  ['healthy', true, 'calls between clusters'],
  ['degraded', false, 'errors, refusals or packet loss'],
  ['failing', false, 'failing'],
  ['idle', false, 'always refused'],
  ['unknown', false, 'no data reported'],
];

function Subject({
  of,
  here,
}: {
  of: MapView['problems'][number]['subject'];
  here: TopologySearch;
}) {
  if (of.kind !== 'Service')
    return (
      <Link to="/clusters/$name" params={{ name: of.cluster ?? of.name }} className="strong wrap">
        {of.cluster == null ? of.name : `${of.cluster} → ${of.name}`}
      </Link>
    );
  const service = `${of.namespace}/${of.name}`;
  const link = service === here.service ? servicePage(service) : serviceMap(service, here);
  return (
    <Link {...link} className="strong wrap">
      {service}
    </Link>
  );
}

export const SidePanel = memo(function SidePanel({
  map,
  here,
}: {
  map: MapView;
  here: TopologySearch;
}) {
  const { problems, problemsOmitted, links, linksOmitted } = map;
  return (
    <aside className="panel map-panel" aria-label="Problems">
      <div className="panel-head">
        <h2>Problems</h2>
      </div>
      <div className="panel-body stack" style={{ gap: 12 }}>
        {problems.length === 0 && (
          <p className="dim">No cluster, link or service here needs attention.</p>
        )}
        {problems.length > 0 && (
          <ul className="map-problems">
            {problems.map(({ subject, level, text }) => (
              <li key={JSON.stringify(subject)}>
                <HealthIcon level={level} />
                <Subject of={subject} here={here} />
                <span className="small dim wrap">
                  <span className="visually-hidden">{LEVEL_LABELS[level]}: </span>
                  <Prose text={text} />
                </span>
              </li>
            ))}
          </ul>
        )}
        {problemsOmitted > 0 && <p className="small dim">{`and ${count(problemsOmitted)} more`}</p>}
        {links.length > 0 && links.length + linksOmitted <= LINKS_SHOWN && (
          <>
            <h3>Links between clusters</h3>
            <ul className="map-links small">
              {links
                .map((link) => ({ ...link, name: `${link.from} → ${link.to}` }))
                .sort((a, b) => a.name.localeCompare(b.name))
                .map(({ name, text }) => (
                  <li key={name}>
                    <span>{name}</span>
                    <span className="dim">{text}</span>
                  </li>
                ))}
            </ul>
          </>
        )}
        <h3>Legend</h3>
        <ul className="map-legend small">
          {LINES.map(([level, isRemote, text]) => (
            <li key={text}>
              <svg width="30" height="8" className="map-lines-sample" aria-hidden="true">
                <path data-level={level} data-remote={isRemote} strokeWidth="2" d="M1,4L29,4" />
              </svg>
              {text}
            </li>
          ))}
        </ul>
        <p className="small dim">
          Rates cover the last {age(map.overMs)}. Point at a node to follow its calls, and select it
          to go in.
        </p>
      </div>
    </aside>
  );
});
