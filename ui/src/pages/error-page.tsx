// The error boundary's fallback, shown when a page fails to load or render.
import { Button } from '@mantine/core';
import type { ErrorComponentProps } from '@tanstack/react-router';
import { useEffect } from 'react';
import { ChunkMissingError, isControlPlaneUp } from '../components/lazy-chunk';
import { Note } from '../components/panel';

const RETRY_MS = 10_000;

/** Recovers automatically, because nobody can press a button on a wall display. */
export function ErrorPage({ error, reset }: ErrorComponentProps) {
  const isMissing = error instanceof ChunkMissingError;
  useEffect(() => {
    const retry = async () => {
      if (!isMissing) return reset();
      // Reloading while the control plane is down would strand the tab on the browser's error page.
      if (await isControlPlaneUp()) window.location.reload();
    };
    const timer = setInterval(() => void retry(), RETRY_MS);
    return () => clearInterval(timer);
  }, [isMissing, reset]);
  return (
    <div role="alert">
      <Note level="failing" title="This page cannot be shown">
        <p>
          {isMissing
            ? 'Some of its code failed to load, perhaps because the control plane now runs a different version. The page will reload shortly.'
            : 'The web UI could not display the data it received and will retry automatically. Reload to get the version that matches the control plane.'}
        </p>
        <p className="small dim">{error instanceof Error ? error.message : String(error)}</p>
        <div className="row">
          <Button variant="default" onClick={() => window.location.reload()}>
            Reload
          </Button>
        </div>
      </Note>
    </div>
  );
}
