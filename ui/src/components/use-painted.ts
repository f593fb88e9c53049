// Defers expensive rendering until after a paint, so that it does not delay the response to user
// input.

import { startTransition, useEffect, useState } from 'react';

/** How often a component has been painted. It is rendered again after each time, up to `max`. */
export function usePaints(max: number): number {
  const [paints, setPaints] = useState(0);
  useEffect(() => {
    if (paints >= max) return;
    const channel = new MessageChannel();
    channel.port1.onmessage = () => startTransition(() => setPaints(paints + 1));
    // A message posted from an animation frame callback is handled after that frame is painted.
    const frame = requestAnimationFrame(() => channel.port2.postMessage(undefined));
    return () => {
      cancelAnimationFrame(frame);
      channel.port1.close();
    };
  }, [paints, max]);
  return paints;
}

/** False during a component's first render, true once that has been painted. */
export function usePainted(): boolean {
  return usePaints(1) > 0;
}
