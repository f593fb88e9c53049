// The page of one service. Its first tab says whether the service works and what changed.
import { Button } from '@mantine/core';
import { Link, getRouteApi } from '@tanstack/react-router';
import { type ReactElement, Suspense, lazy, memo, useDeferredValue } from 'react';
import { views } from '../../api/paths';
import { Allowed, usePermissions } from '../../api/permissions';
import type { ServicePage } from '../../api/views';
import { useView } from '../../live/live';
import { lazyChunk } from '../../components/lazy-chunk';
import { HealthBadge } from '../../components/health-indicators';
import { MissingReports, Loading, ProblemNote } from '../../components/panel';
import { PageHeader } from '../../components/shell/shell';
import { Tabs } from '../../components/tabs';
import { usePainted } from '../../components/use-painted';
import { ServiceActions } from '../../resources/dialogs/service-actions';
import { Explain } from './explain';
import { useRollout } from '../traffic/rollout';
import { ApiCatalog } from './service-api';
import { Callers, Dependencies, Refusals, Responses } from './service-callers';
import { Addresses, DirectAccess, Endpoints, StatefulService } from './service-endpoints';
import { Failover } from './service-failover';
import { Instances } from './service-instances';
import { LocalRules } from './service-local-rules';
import { ServiceChanges, ServiceOverview } from './service-overview';
import { Access, Filters, TrafficPolicy } from './service-policies';
import { Routes, Subsets } from './service-routes';
import { SERVICE_TABS, SERVICE_TAB_IDS, type ServiceTab } from './service-tabs';
import '../pages.css';
import './service.css';

const ShiftDialog = lazy(lazyChunk(() => import('../traffic/shift')));
const StartFaultDialog = lazy(lazyChunk(() => import('../traffic/fault-start')));
const StopFaultsDialog = lazy(lazyChunk(() => import('../traffic/fault-stop')));
const Tap = lazy(lazyChunk(() => import('./tap/tap')));
const route = getRouteApi('/services/$namespace/$name');

export function ServicePageView() {
  const { namespace, name } = route.useParams();
  const { act, over, tab = 'overview' } = route.useSearch();
  const navigate = route.useNavigate();
  // The tab is marked at once, and its content follows.
  const shownTab = useDeferredValue(tab);
  const { data, problem, at, isPrevious } = useView<ServicePage>(
    views.service(namespace, name, over),
  );
  const title = `${namespace}/${name}`;
  const { isPending } = useRollout(title);
  const isOther = isPrevious && (data?.row.name !== name || data.row.namespace !== namespace);
  // The title is painted first, also if the view is cached or arrives within a frame.
  const isPainted = usePainted();
  // Wait for both the view and the rollout, to avoid a layout shift.
  const page = isOther || isPending || !isPainted ? undefined : data;
  const level = page?.row.level ?? 'unknown';
  const setAct = (next: typeof act) =>
    void navigate({ search: (search) => ({ ...search, act: next }), replace: true });
  const location = `namespace:${namespace}`;
  const mayOperate = usePermissions().can('operate', 'Service', location);
  const close = () => setAct(undefined);

  return (
    <>
      <PageHeader
        name={title}
        at={at}
        title={
          <>
            <span>
              <span className="dim">{namespace}/</span>
              {name}
            </span>
            {page?.row.workspace != null && <span className="tag">{page.row.workspace}</span>}
            {page && <HealthBadge level={level} />}
          </>
        }
      >
        {page && (
          <div className="row">
            <Allowed verb="operate" kind="Service" location={location} action="change its traffic">
              {page.shift && <Button onClick={() => setAct('shift')}>Shift traffic…</Button>}
              <Button variant="default" onClick={() => setAct('start-fault')}>
                Inject a fault…
              </Button>
            </Allowed>
            <ServiceActions namespace={namespace} name={name} />
            <Button
              variant="default"
              renderRoot={(props) => (
                <Link to="/topology" search={{ service: `${namespace}/${name}` }} {...props} />
              )}
            >
              Show on the map
            </Button>
          </div>
        )}
      </PageHeader>
      {problem && <ProblemNote problem={problem} hasRetry={!page} />}
      {!page && !problem && <Loading label={title} rows={16} />}
      {page && (
        <>
          <Tabs
            key={title}
            label={title}
            selected={tab}
            tabs={SERVICE_TAB_IDS.map((id) => ({
              id,
              name: SERVICE_TABS[id],
              level: page.causes.find(({ topic }) => topic === id)?.level,
            }))}
          >
            {shownTab !== 'overview' && <MissingReports gaps={page.gaps} />}
            <TabContent tab={shownTab} page={page} at={at} />
          </Tabs>
          {mayOperate && (
            <Suspense fallback={null}>
              {act === 'shift' && page.shift && <ShiftDialog page={page} onClose={close} />}
              {act === 'start-fault' && <StartFaultDialog page={page} onClose={close} />}
              {act === 'stop-faults' && <StopFaultsDialog page={page} onClose={close} />}
            </Suspense>
          )}
        </>
      )}
    </>
  );
}

const TabContent = memo(function TabContent({
  tab,
  page,
  at,
}: {
  tab: ServiceTab;
  page: ServicePage;
  at: number;
}): ReactElement {
  switch (tab) {
    case 'overview':
      return <ServiceOverview page={page} at={at} />;
    case 'endpoints':
      return (
        <div className="service-columns">
          <div className="column">
            <Endpoints page={page} at={at} />
            <Instances namespace={page.row.namespace} name={page.row.name} />
          </div>
          <div className="column">
            <Addresses page={page} />
            <StatefulService page={page} />
          </div>
        </div>
      );
    case 'callers':
      return (
        <div className="pair">
          <div className="column">
            <Callers page={page} />
            <Dependencies page={page} />
          </div>
          <div className="column">
            <Responses page={page} />
            <Refusals page={page} />
          </div>
        </div>
      );
    case 'calls':
      return (
        <Suspense fallback={null}>
          <Tap namespace={page.row.namespace} name={page.row.name} />
        </Suspense>
      );
    case 'routing':
      return (
        <div className="pair">
          <div className="column">
            <Routes page={page} />
            <Subsets page={page} />
            <Explain page={page} />
          </div>
          <div className="column">
            <Failover page={page} />
            <LocalRules page={page} />
          </div>
        </div>
      );
    case 'policies':
      return (
        <div className="pair">
          <div className="column">
            <TrafficPolicy policies={page.policies} />
            <Filters page={page} />
          </div>
          <div className="column">
            <Access page={page} />
            <DirectAccess page={page} />
          </div>
        </div>
      );
    case 'api':
      return <ApiCatalog namespace={page.row.namespace} name={page.row.name} />;
    case 'changes':
      return <ServiceChanges page={page} at={at} />;
  }
});
