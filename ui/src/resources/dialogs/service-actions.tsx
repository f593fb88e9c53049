// The buttons of the service page that export a service, configure it and start a rollout.

import { Button } from '@mantine/core';
import { Suspense, lazy, useState } from 'react';
import { views } from '../../api/paths';
import { usePermissions } from '../../api/permissions';
import type { ServicePage } from '../../api/views';
import { lazyChunk } from '../../components/lazy-chunk';
import { useView } from '../../live/live';
import { isActive, useRollout } from '../../pages/traffic/rollout';
import { SERVICE_TASKS } from '../tasks';

const ExportDialog = lazy(lazyChunk(() => import('./export-dialog')));
const ConfigureDialog = lazy(lazyChunk(() => import('./configure-dialog')));
const StartRolloutDialog = lazy(lazyChunk(() => import('../../pages/traffic/rollout-start')));

export function ServiceActions({ namespace, name }: { namespace: string; name: string }) {
  const { can } = usePermissions();
  const { data: page, isPrevious } = useView<ServicePage>(views.service(namespace, name));
  const { rollout } = useRollout(`${namespace}/${name}`);
  const [open, setOpen] = useState<'export' | 'configure' | 'rollout'>();
  if (!page || isPrevious) return null;
  const location = `namespace:${namespace}`;
  const isExported = page.row.clusters.some(({ exported }) => exported);
  const canRollOut = page.shift && can('operate', 'Service', location);
  const dialog = { namespace, name, onClose: () => setOpen(undefined) };
  return (
    <>
      {!isExported && can('write', 'ServiceExport', location) && (
        <Button onClick={() => setOpen('export')}>Export…</Button>
      )}
      {canRollOut && !(rollout && isActive(rollout)) && (
        <Button variant="default" onClick={() => setOpen('rollout')}>
          Start a rollout…
        </Button>
      )}
      {SERVICE_TASKS.some(({ kind }) => can('write', kind, location)) && (
        <Button variant="default" onClick={() => setOpen('configure')}>
          Configure…
        </Button>
      )}
      <Suspense fallback={null}>
        {open === 'export' && <ExportDialog {...dialog} />}
        {open === 'configure' && <ConfigureDialog {...dialog} />}
        {open === 'rollout' && <StartRolloutDialog page={page} onClose={dialog.onClose} />}
      </Suspense>
    </>
  );
}
