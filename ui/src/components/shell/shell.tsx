// The frame around every page: top bar, navigation, connection status and keyboard shortcuts.
import { Button, Modal, Switch } from '@mantine/core';
import { Link, useNavigate, useRouterState } from '@tanstack/react-router';
import {
  type ReactNode,
  Suspense,
  createContext,
  lazy,
  useContext,
  useEffect,
  useMemo,
  useState,
} from 'react';
import { views } from '../../api/paths';
import { usePermissions } from '../../api/permissions';
import { useSession } from '../../api/session';
import type { Overview } from '../../api/views';
import { LEVEL_SYMBOLS } from '../../health';
import { areShortcutsOn, setShortcutsOn, useShortcuts } from '../../shortcuts';
import { useConnectionStatus, useStream, useView } from '../../live/live';
import mark from '../../style/mark.svg';
import { KeysIcon, SignOutIcon, SearchIcon } from '../icons';
import { Navigation, useOfferedPages } from './navigation';
import { PAGES } from './pages';
import { AsOf } from '../metrics/metrics';
import { prefetchChunks, lazyChunk } from '../lazy-chunk';
import { HealthBadge } from '../health-indicators';
import { usePainted } from '../use-painted';
import './shell.css';

const Jump = lazy(lazyChunk(() => import('./jump')));

const Title = createContext<(title: string) => void>(() => undefined);

/** Sets the page title for the tab, screen readers and the browser history. */
export function usePageTitle(title: string): void {
  const set = useContext(Title);
  useEffect(() => set(title), [set, title]);
}

export function PageHeader({
  title,
  children,
  name,
  at,
}: {
  title: ReactNode;
  name: string;
  /** When the page's data arrived. Omitted on pages without data. */
  at?: number;
  children?: ReactNode;
}) {
  usePageTitle(name);
  return (
    <div className="page-head">
      <div className="row">
        <h1 className="row">{title}</h1>
        {at !== undefined && <AsOf at={at} />}
      </div>
      {children}
    </div>
  );
}

export function Shell({ children }: { children: ReactNode }) {
  const navigate = useNavigate();
  const [isJumping, setJumping] = useState(false);
  const [isHelping, setHelping] = useState(false);
  const [title, setTitle] = useState('Rialto');
  const isLive = usePermissions().can('read', 'Service');
  const { data } = useView<Overview>(isLive ? views.overview() : undefined);
  const overview = isLive ? data : undefined;
  const { state } = useSession();
  const federation = state.kind === 'in' ? state.session.federationName : undefined;
  const path = useRouterState({ select: (state) => state.location.pathname });

  const bindings = useMemo(() => {
    const pairs = PAGES.map(({ to, key }) => [`g ${key}`, () => void navigate({ to })] as const);
    return {
      ...Object.fromEntries(pairs),
      '/': () => setJumping(true),
      '?': () => setHelping(true),
    };
  }, [navigate]);
  useShortcuts(bindings);

  useEffect(() => {
    const level =
      overview && overview.level !== 'healthy' ? `${LEVEL_SYMBOLS[overview.level]} ` : '';
    document.title = [level + title, federation, 'Rialto'].filter(Boolean).join(' · ');
  }, [overview, title, federation]);
  useEffect(() => {
    window.scrollTo(0, 0);
  }, [path]);
  const isSeen = usePainted() && overview !== undefined;
  useEffect(() => {
    if (isSeen) void prefetchChunks();
  }, [isSeen]);

  return (
    <Title value={setTitle}>
      <a
        className="skip"
        href="#main"
        onClick={(event) => {
          event.preventDefault();
          document.getElementById('main')?.focus();
        }}
      >
        Skip to content
      </a>
      <div className="shell">
        <TopBar
          overview={overview}
          isLive={isLive}
          onJump={() => setJumping(true)}
          onHelp={() => setHelping(true)}
        />
        <Navigation />
        <main id="main" className="main" tabIndex={-1}>
          {isLive && <OfflineBanner />}
          <Content isLive={isLive}>{children}</Content>
        </main>
      </div>
      <p className="visually-hidden" aria-live="polite">
        {title}
      </p>
      {isJumping && isLive && (
        <Suspense fallback={null}>
          <Jump onClose={() => setJumping(false)} />
        </Suspense>
      )}
      <Help isOpen={isHelping} onClose={() => setHelping(false)} />
    </Title>
  );
}

function Content({ isLive, children }: { isLive: boolean; children: ReactNode }) {
  const stale = useConnectionStatus().stale && isLive;
  return (
    <div className={stale ? 'content stale' : 'content'} data-stale={stale}>
      {children}
    </div>
  );
}

function TopBar({
  overview,
  isLive,
  onJump,
  onHelp,
}: {
  overview?: Overview;
  /** Whether the user may read the live views. */
  isLive: boolean;
  onJump: () => void;
  onHelp: () => void;
}) {
  const { state, signOut } = useSession();
  const isOverview = useRouterState({ select: (router) => router.location.pathname === '/' });
  const session = state.kind === 'in' ? state.session : undefined;
  return (
    <header className="topbar">
      <Link to="/" className="brand">
        <img src={mark} alt="" />
        <span>Rialto</span>
        <small
          title={`Federation ${session?.federation}`}
          data-named={session?.federationName != null}
        >
          {session?.federationName ?? session?.federation}
        </small>
      </Link>
      {isLive && (
        <button type="button" className="jump-open" onClick={onJump} aria-keyshortcuts="/">
          <SearchIcon />
          <span>Jump to a service or cluster</span>
          <kbd aria-hidden="true">/</kbd>
        </button>
      )}
      <div className="topbar-state">
        {overview && !isOverview && (
          <div className="topbar-sentence">
            <Link to="/">
              <HealthBadge level={overview.level} text={overview.sentence} />
            </Link>
          </div>
        )}
        {isLive && <ConnectionIndicator />}
        <button
          type="button"
          className="icon-button topbar-keys"
          onClick={onHelp}
          aria-label="Shortcuts and symbols"
          title="Shortcuts and symbols (?)"
        >
          <KeysIcon />
        </button>
        {state.kind === 'in' && <AccountLink actor={state.session.actor} />}
        <button
          type="button"
          className="icon-button"
          onClick={() => void signOut()}
          aria-label="Sign out"
          title={state.kind === 'in' ? `Sign out ${state.session.actor}` : 'Sign out'}
        >
          <SignOutIcon />
        </button>
      </div>
    </header>
  );
}

function AccountLink({ actor }: { actor: string }) {
  const name = actor.replace(/^user:/, '');
  return (
    <Link to="/account" className="account" aria-label={`${name}: your access`}>
      <span className="avatar" data-initial={[...actor.replace(/^\w+:/, '')][0]?.toUpperCase()} />
      <span>{name}</span>
    </Link>
  );
}

function ConnectionIndicator() {
  const { state, text } = useConnectionStatus();
  return (
    <span className="live" data-state={state} role="status" aria-label={`Connection: ${text}`}>
      {text}
    </span>
  );
}

function OfflineBanner() {
  const stream = useStream();
  const { state, text } = useConnectionStatus();
  if (state !== 'offline') return null;
  return (
    <div className="banner" role="alert">
      <strong>The control plane is unreachable.</strong>
      <span>
        Showing the last data received ({text.toLowerCase()}). The web UI reconnects automatically.
        Traffic keeps flowing without the control plane.
      </span>
      <Button variant="default" onClick={() => stream.retry()}>
        Retry now
      </Button>
    </div>
  );
}

const KEYS: [string, string][] = [
  ['/', 'Jump to a service, cluster, workspace or page'],
  ['f', 'Focus the search filter'],
  ['v', 'Topology: graph or table'],
  ['arrows', 'Topology: move to the nearest node; Enter goes in, Escape goes back out'],
  ['?', 'Show this help'],
];

function Help({ isOpen, onClose }: { isOpen: boolean; onClose: () => void }) {
  const pages = useOfferedPages();
  const [isOn, setOn] = useState(areShortcutsOn);
  return (
    <Modal opened={isOpen} onClose={onClose} title="Shortcuts and symbols" size="md">
      <div className="stack" style={{ gap: 18 }}>
        <div className="keys">
          {pages.map(({ key, name }) => (
            <KeyLine key={key} keys={`g ${key}`} what={name} />
          ))}
          {KEYS.map(([key, what]) => (
            <KeyLine key={key} keys={key} what={what} />
          ))}
        </div>
        <Switch
          label="Enable single-key shortcuts"
          checked={isOn}
          onChange={(event) => {
            setOn(event.currentTarget.checked);
            setShortcutsOn(event.currentTarget.checked);
          }}
        />
        <div className="row" style={{ gap: 14 }}>
          {(['healthy', 'degraded', 'failing', 'idle', 'unknown', 'draining'] as const).map(
            (level) => (
              <HealthBadge key={level} level={level} />
            ),
          )}
        </div>
        <p className="small dim">
          Unknown does not mean failing: no component has reported a status. Health is based on the
          last 30 seconds. Each page shows the time range of its rates.
        </p>
      </div>
    </Modal>
  );
}

function KeyLine({ keys, what }: { keys: string; what: string }) {
  return (
    <>
      <span>
        {keys.split(' ').map((key) => (
          <kbd key={key}>{key}</kbd>
        ))}
      </span>
      <span>{what}</span>
    </>
  );
}
