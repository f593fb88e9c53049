import { Button } from '@mantine/core';
import type { ErrorComponentProps } from '@tanstack/react-router';
import { useEffect } from 'react';
import { PartMissing, isBridgeThere } from '../parts/late';
import { Note } from '../parts/panel';

const PATIENCE_MS = 10_000;

/** What is shown where a part of the page itself is at fault. It helps itself, as a wall has no hands. */
export function Broken({ error, reset }: ErrorComponentProps) {
  const isMissing = error instanceof PartMissing;
  useEffect(() => {
    const again = async () => {
      if (!isMissing) return reset();
      // Loaded anew while the bridge is away, the browser would show a page of its own, for good.
      if (await isBridgeThere()) window.location.reload();
    };
    const timer = setInterval(() => void again(), PATIENCE_MS);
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
