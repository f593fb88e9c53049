// Layout blocks shared by all pages: panels, notes, errors, empty states and loading skeletons.
import { Button } from '@mantine/core';
import { type ReactNode, useId } from 'react';
import type { Gap, Level, Problem } from '../api/views';
import { useStream } from '../live/live';
import { HealthIcon } from './health-indicators';
import { Prose } from './prose';

export function Panel({
  title,
  note,
  actions,
  children,
  isFlush = false,
  className = '',
}: {
  title: string;
  note?: ReactNode;
  actions?: ReactNode;
  children: ReactNode;
  isFlush?: boolean;
  className?: string;
}) {
  const id = useId();
  return (
    <section className={`panel ${className}`} aria-labelledby={id}>
      <div className="panel-head">
        <div className="panel-title">
          <h2 id={id}>{title}</h2>
          {note !== undefined && <span className="panel-note">{note}</span>}
        </div>
        {actions}
      </div>
      <div className={isFlush ? 'panel-flush' : 'panel-body'}>{children}</div>
    </section>
  );
}

/** Scrolls horizontally, also by keyboard, when the table is wider than the screen. */
export function ScrollableTable({ label, children }: { label: string; children: ReactNode }) {
  return (
    <div className="table" role="group" aria-label={label} tabIndex={0}>
      {children}
    </div>
  );
}

export function Note({
  level,
  title,
  children,
}: {
  level: Level;
  title: ReactNode;
  children?: ReactNode;
}) {
  return (
    <div className="note" data-level={level}>
      <HealthIcon level={level} />
      <p className="strong">{typeof title === 'string' ? <Prose text={title} /> : title}</p>
      {children && <div className="stack">{children}</div>}
    </div>
  );
}

/** An inline API error: what failed, on which field, and what to do next. */
export function ProblemNote({
  problem,
  hasRetry = false,
}: {
  problem: Problem;
  hasRetry?: boolean;
}) {
  return (
    <div role="alert">
      <Note level="failing" title={problem.title}>
        <p>
          <Prose text={problem.detail} />
        </p>
        {problem.field != null && (
          <p className="small">
            Field <code>{problem.field}</code>
            {problem.expected != null && (
              <>
                : expected <Prose text={problem.expected} />
              </>
            )}
            {problem.found != null && (
              <>
                , found <Prose text={problem.found} />
              </>
            )}
          </p>
        )}
        {problem.hint != null && (
          <p>
            <Prose text={problem.hint} />
          </p>
        )}
        <p className="small dim">
          {problem.status > 0 ? problem.code : 'No connection'}
          {problem.requestId != null && ` · request ${problem.requestId}`}
        </p>
        {hasRetry && <RetryButton />}
      </Note>
    </div>
  );
}

function RetryButton() {
  const stream = useStream();
  return (
    <div>
      <Button variant="default" onClick={() => stream.retry()}>
        Retry now
      </Button>
    </div>
  );
}

export function Empty({ title, children }: { title: string; children: ReactNode }) {
  return (
    <div className="empty">
      <h3>{title}</h3>
      {children}
    </div>
  );
}

/** The list must not push the page itself off the screen. */
const GAPS_SHOWN = 4;

/** Lists the components that did not respond, and whose metrics are therefore missing. */
export function MissingReports({ gaps }: { gaps: Gap[] }) {
  if (gaps.length === 0) return null;
  return (
    <Note
      level="unknown"
      title={
        gaps.length === 1
          ? 'One component did not respond'
          : `${gaps.length} components did not respond`
      }
    >
      <ul>
        {gaps.slice(0, GAPS_SHOWN).map((gap) => (
          <li key={gap.text}>
            <Prose text={gap.text} />
          </li>
        ))}
        {gaps.length > GAPS_SHOWN && <li>{`and ${gaps.length - GAPS_SHOWN} more`}</li>}
      </ul>
    </Note>
  );
}

/** A skeleton that reserves space while loading, to avoid a layout shift. */
export function Loading({ rows = 6, label }: { rows?: number; label: string }) {
  return (
    <div className="panel panel-body stack" role="status" aria-label={`Loading ${label}`}>
      {Array.from({ length: rows }, (_, index) => (
        <div key={index} className="skeleton" />
      ))}
    </div>
  );
}
