// The navigation: a sidebar, or on a phone a bar with the first group and a menu of the rest.

import { Link } from '@tanstack/react-router';
import { useState } from 'react';
import { usePermissions } from '../../api/permissions';
import { MoreIcon } from '../icons';
import { GROUPS, PAGES, type Page } from './pages';

/** The pages that the user may open. */
export function useOfferedPages(): Page[] {
  const { can, user } = usePermissions();
  if (user?.grants.length === 0) return [];
  return PAGES.filter(({ reads }) => reads === undefined || can('read', reads));
}

/** Says that the pages show only a part of the federation, if they do. */
function ScopeNote() {
  const { can, user } = usePermissions();
  if (!user || can('read', 'Service', 'federation')) return null;
  const scopes = new Set(user.grants.map(({ scope }) => scope.replace(':', ' ')));
  return (
    <p className="nav-scope small dim wrap">
      You see what your roles allow in {[...scopes].join(', ')}.
    </p>
  );
}

export function Navigation() {
  const pages = useOfferedPages();
  const [isOpen, setOpen] = useState(false);
  const group = (name: Page['group']) => {
    const members = pages.filter((page) => page.group === name);
    return (
      members.length > 0 && (
        <div key={name} className="nav-group" role="group" aria-label={name}>
          <p aria-hidden="true">{name}</p>
          {members.map(({ to, name: title, Icon }) => (
            <Link
              key={to}
              to={to}
              activeOptions={{ exact: to === '/', includeSearch: false }}
              activeProps={{ 'aria-current': 'page' }}
              onClick={() => setOpen(false)}
            >
              <Icon />
              {title}
            </Link>
          ))}
        </div>
      )
    );
  };
  const [first, ...others] = GROUPS;
  if (pages.length === 0) return null;
  return (
    <nav
      className="nav"
      aria-label="Pages"
      onKeyDown={({ key }) => key === 'Escape' && setOpen(false)}
    >
      {group(first)}
      <button
        type="button"
        className="nav-more"
        aria-expanded={isOpen}
        onClick={() => setOpen(!isOpen)}
      >
        <MoreIcon />
        More
      </button>
      <div className="nav-rest" data-open={isOpen}>
        {others.map(group)}
        <ScopeNote />
      </div>
    </nav>
  );
}
