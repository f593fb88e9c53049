// The root of every route: the shell around the page, or around the reason why it is not shown.

import { Outlet, useRouterState } from '@tanstack/react-router';
import { usePermissions } from '../api/permissions';
import { pageAt } from '../components/shell/pages';
import { Shell } from '../components/shell/shell';
import { NoRole, NotAllowed } from './access/account';

function Page() {
  const { can, user } = usePermissions();
  const page = pageAt(useRouterState({ select: (state) => state.location.pathname }));
  if (user?.grants.length === 0) return <NoRole user={user} />;
  if (page?.reads !== undefined && !can('read', page.reads))
    return <NotAllowed name={page.name} kind={page.reads} />;
  return <Outlet />;
}

export function Root() {
  return (
    <Shell>
      <Page />
    </Shell>
  );
}
