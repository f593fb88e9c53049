// The Topology page: filters, the way down to what is shown, and the map or its tables.
import { Button, NativeSelect } from '@mantine/core';
import { Link, getRouteApi } from '@tanstack/react-router';
import { useCallback, useDeferredValue, useState } from 'react';
import { RANGES, views } from '../../api/paths';
import type { MapView, Services } from '../../api/views';
import { count } from '../../format';
import { useShortcuts } from '../../shortcuts';
import { useView } from '../../live/live';
import { Filters } from '../../components/tables/filters';
import { Empty, MissingReports, Loading, ProblemNote } from '../../components/panel';
import { RangePicker } from '../../components/metrics/time-range';
import { PageHeader } from '../../components/shell/shell';
import { Segments } from '../../components/segments';
import type { TopologySearch } from './search';
import { Graph } from './graph';
import { mapLink, servicePage, trail } from './places';
import { SidePanel } from './side-panel';
import { DETAIL_NAMES, Tables } from './tables';
import './topology.css';
import '../pages.css';

const route = getRouteApi('/topology');

export function TopologyPage() {
  const filters = route.useSearch();
  const navigate = route.useNavigate();
  const { cluster, namespace, service, search, workspace, level, detail, over } = filters;
  const view = useView<MapView>(
    views.map({ cluster, namespace, service, search, workspace, level, detail, over }),
  );
  // The previous map stays while the next one loads, and so does what it was the answer to.
  const [answered, setAnswered] = useState(filters);
  if (!view.isPrevious && answered !== filters) setAnswered(filters);
  // Drawing a full map takes several frames, for which no input should wait.
  const [data, here] = [useDeferredValue(view.data), useDeferredValue(answered)];
  const { problem, at } = view;
  const facets = useView<Services>(views.services({ limit: 1 })).data?.facets;
  const set = useCallback(
    (change: TopologySearch) =>
      void navigate({ search: (before) => ({ ...before, ...change }), replace: true }),
    [navigate],
  );
  const onUp = useCallback(() => {
    const above = trail(here).at(-2);
    if (above) void navigate({ search: above.search });
  }, [here, navigate]);
  const isTable = filters.show === 'table';
  useShortcuts({ v: () => set({ show: isTable ? undefined : 'table' }) });

  return (
    <>
      <PageHeader title="Topology" name="Topology" at={at}>
        <div className="row tools">
          <RangePicker options={RANGES} value={filters.over} onChange={(over) => set({ over })} />
          <Segments
            label="Show as"
            value={isTable ? 'table' : 'graph'}
            onChange={(show) => set({ show: show === 'table' ? 'table' : undefined })}
            options={[
              { value: 'graph', label: 'Graph' },
              { value: 'table', label: 'Table' },
            ]}
          />
        </div>
      </PageHeader>
      <Filters label="Map filters" filters={filters} facets={facets} onChange={set}>
        <NativeSelect
          label="Show"
          value={filters.detail ?? ''}
          onChange={(event) =>
            set({ detail: (event.currentTarget.value || undefined) as typeof filters.detail })
          }
          data={[
            { value: '', label: 'Automatic' },
            ...Object.entries(DETAIL_NAMES).map(([value, label]) => ({ value, label })),
          ]}
        />
      </Filters>
      <Trail here={filters} sentence={data?.sentence} />
      {problem && <ProblemNote problem={problem} hasRetry={!data} />}
      {data && <MissingReports gaps={data.gaps} />}
      {!data && !problem && <Loading label="the map" rows={18} />}
      {data && <Omitted map={data} />}
      {data?.nodes.length === 0 && <Nothing here={here} />}
      {data &&
        data.nodes.length > 0 &&
        (isTable ? (
          <Tables map={data} here={here} at={at} />
        ) : (
          <div className="map-frame">
            <Graph map={data} here={here} onUp={onUp} />
            <SidePanel map={data} here={here} />
          </div>
        ))}
    </>
  );
}

function Trail({ here, sentence }: { here: TopologySearch; sentence?: string }) {
  const steps = trail(here);
  const { cluster, service } = here;
  return (
    <div className="map-trail">
      <nav aria-label="Place on the map">
        <ol>
          {steps.map(({ name, search }, index) => (
            <li key={index}>
              {index === steps.length - 1 ? (
                <span aria-current="location">{name}</span>
              ) : (
                <Link {...mapLink(search)}>{name}</Link>
              )}
            </li>
          ))}
        </ol>
      </nav>
      {service !== undefined && <Link {...servicePage(service)}>Open the service</Link>}
      {service === undefined && cluster !== undefined && (
        <Link to="/clusters/$name" params={{ name: cluster }}>
          Open the cluster
        </Link>
      )}
      <p className="dim" role="status">
        {sentence ?? ' '}
      </p>
    </div>
  );
}

function Omitted({ map: { detail, nodesOmitted, edgesOmitted } }: { map: MapView }) {
  const amount = (number: number, plural: string) =>
    number > 0 && `${count(number)} ${number === 1 ? plural.slice(0, -1) : plural}`;
  const lines = detail === 'clusters' ? 'links' : 'call paths';
  const parts = [amount(nodesOmitted, detail), amount(edgesOmitted, lines)].filter(Boolean);
  if (parts.length === 0) return null;
  return (
    <p className="small dim">
      Problems come first, then the busiest. Not shown: {parts.join(' and ')}. Search, or go further
      in.
    </p>
  );
}

function Nothing({ here: { over, show, detail, ...filters } }: { here: TopologySearch }) {
  if (Object.values(filters).every((value) => value === undefined))
    return (
      <Empty title="Nothing to show">
        <p>{detail ? 'No cluster has a service yet.' : 'No cluster has joined yet.'}</p>
      </Empty>
    );
  return (
    <Empty title="Nothing to show">
      <p>No service that you may read matches.</p>
      <div>
        <Button
          variant="default"
          renderRoot={(props) => <Link {...mapLink({ over, show })} {...props} />}
        >
          Clear the filter
        </Button>
      </div>
    </Empty>
  );
}
