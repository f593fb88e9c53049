// The page shown for an unknown URL.
import { Link } from '@tanstack/react-router';
import { PageHeader } from '../components/shell/shell';

export function NotFound() {
  return (
    <>
      <PageHeader name="Not found" title="Page not found" />
      <p>
        Press <kbd>/</kbd> to jump to a service or cluster, or go to the{' '}
        <Link to="/">overview</Link>.
      </p>
    </>
  );
}
