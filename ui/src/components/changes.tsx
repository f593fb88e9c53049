// A compact list of changes, and a coloured unified diff.
import { Link } from '@tanstack/react-router';
import type { ChangeLine } from '../api/views';
import { clock } from '../format';
import { Age } from './metrics/metrics';
import { Empty } from './panel';

/** The query string of the Changes page. */
export interface ChangesSearch {
  /** Includes automatic changes, which agents and control plane nodes report. */
  by?: 'all';
  before?: string;
  subject?: string;
  open?: string;
  search?: string;
  /** The first and the last day, as `YYYY-MM-DD`. */
  from?: string;
  to?: string;
}

/** The search parameters that open this change on the Changes page. */
export function changeSearch({ revision, automatic }: ChangeLine): ChangesSearch {
  return { open: revision, by: automatic ? 'all' : undefined };
}

/** Lists changes, each linked to its entry on the Changes page. */
export function ChangeList({ changes, at }: { changes: ChangeLine[]; at: number }) {
  if (changes.length === 0) {
    return (
      <Empty title="No changes yet">
        <p>Every apply, traffic shift, drain and revert is listed here, with who did it and why.</p>
      </Empty>
    );
  }
  return (
    <ul>
      {changes.map((change) => (
        <li key={change.revision} className="change">
          <time dateTime={change.time} title={clock(change.time)}>
            <Age ms={change.ageMs} at={at} />
          </time>
          <div>
            <p>
              <Link to="/changes" search={changeSearch(change)}>
                {change.summary}
              </Link>
              {change.refused != null && (
                <>
                  {' '}
                  <span className="tag">refused</span>
                </>
              )}
            </p>
            <p className="small dim">
              {change.actor}
              {change.reason != null && `: ${change.reason}`}
            </p>
          </div>
        </li>
      ))}
    </ul>
  );
}

export function Diff({ text }: { text: string }) {
  return (
    <pre className="diff" tabIndex={0} aria-label="Diff">
      {text
        .replace(/\n$/, '')
        .split('\n')
        .map((line, index) => (
          <span key={index} data-kind={/^(\+\+\+|---)/.test(line) ? '@' : line.charAt(0)}>
            {line === '' ? ' ' : line}
          </span>
        ))}
    </pre>
  );
}
