// The Services page: a filterable, paginated table of all services.
import { Button, NativeSelect } from '@mantine/core';
import { getRouteApi } from '@tanstack/react-router';
import { RANGES, views } from '../../api/paths';
import type { Services } from '../../api/views';
import { age, count } from '../../format';
import { useView } from '../../live/live';
import { Filters } from '../../components/tables/filters';
import { Empty, MissingReports, Loading, Panel, ProblemNote } from '../../components/panel';
import { RangePicker } from '../../components/metrics/time-range';
import { ServiceTable } from '../../components/tables/service-table';
import { PageHeader } from '../../components/shell/shell';
import '../pages.css';

const route = getRouteApi('/services');
const PAGE_SIZE = 50;

export function ServicesPage() {
  const filters = route.useSearch();
  const navigate = route.useNavigate();
  const path = views.services({
    search: filters.search,
    cluster: filters.cluster,
    workspace: filters.workspace,
    health: filters.health,
    sort: filters.sort ?? 'health',
    limit: PAGE_SIZE,
    continue: filters.from,
    over: filters.over,
  });
  const { data, problem, at, isPrevious } = useView<Services>(path);
  const set = (change: Partial<typeof filters>) =>
    void navigate({
      search: (before) => ({ ...before, from: undefined, ...change }),
      replace: true,
    });
  const isFiltered = Boolean(
    filters.search || filters.cluster || filters.workspace || filters.health,
  );

  return (
    <>
      <PageHeader title="Services" name="Services" at={at}>
        <p className="dim" role="status">
          {data
            ? data.matched === data.total
              ? `${count(data.total)} services`
              : `${count(data.matched)} of ${count(data.total)} services`
            : ' '}
        </p>
      </PageHeader>
      <Filters
        label="Service filters"
        filters={{ ...filters, level: filters.health }}
        facets={data?.facets}
        hasCounts
        onChange={({ level: health, ...change }) => set({ ...change, health })}
      >
        <NativeSelect
          label="Sort by"
          value={filters.sort ?? 'health'}
          onChange={(event) => set({ sort: event.currentTarget.value as typeof filters.sort })}
          data={[
            { value: 'health', label: 'Worst first' },
            { value: 'errors', label: 'Most errors' },
            { value: 'requests', label: 'Most requests' },
            { value: 'name', label: 'Name' },
          ]}
        />
      </Filters>
      {problem && <ProblemNote problem={problem} hasRetry={!data} />}
      {data && <MissingReports gaps={data.gaps} />}
      {!data && !problem && <Loading label="services" rows={14} />}
      {data && (
        <Panel
          title="Services"
          note={`rates over the last ${age(data.overMs)}`}
          actions={
            <RangePicker options={RANGES} value={filters.over} onChange={(over) => set({ over })} />
          }
          isFlush
        >
          {data.items.length === 0 ? (
            isFiltered ? (
              <Empty title="No matching services">
                <p>None of the {count(data.total)} services matches the filter.</p>
                <div>
                  <Button
                    variant="default"
                    onClick={() =>
                      void navigate({
                        search: { sort: filters.sort, over: filters.over },
                        replace: true,
                      })
                    }
                  >
                    Clear the filter
                  </Button>
                </div>
              </Empty>
            ) : (
              <Empty title="No service yet">
                <p>
                  A service appears when a cluster's agent reports it. Export it so that other
                  clusters can call it:{' '}
                  <code>rialto apply -f deploy/examples/service-export.yaml</code>.
                </p>
              </Empty>
            )
          ) : (
            <div className="service-list" aria-busy={isPrevious}>
              <ServiceTable rows={data.items} />
            </div>
          )}
          {(filters.from !== undefined || data.continue != null) && (
            <div className="members">
              {filters.from !== undefined && (
                <Button variant="default" onClick={() => set({ from: undefined })}>
                  First page
                </Button>
              )}
              {data.continue != null && (
                <Button
                  variant="default"
                  onClick={() => {
                    void navigate({
                      search: (before) => ({ ...before, from: data.continue ?? undefined }),
                    });
                    window.scrollTo(0, 0);
                  }}
                >
                  Next {PAGE_SIZE}
                </Button>
              )}
            </div>
          )}
        </Panel>
      )}
    </>
  );
}
