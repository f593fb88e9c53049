// Defers expensive rendering until after the first paint, so that it does not delay the response to
// user input.

import { startTransition, useEffect, useState } from 'react';

/** False during a component's first render, true once that has been painted. */
export function usePainted(): boolean {
  const [isPainted, setPainted] = useState(false);
  useEffect(() => {
    const channel = new MessageChannel();
    channel.port1.onmessage = () => startTransition(() => setPainted(true));
    // A message posted from an animation frame callback is handled after that frame is painted.
    const frame = requestAnimationFrame(() => channel.port2.postMessage(undefined));
    return () => {
      cancelAnimationFrame(frame);
      channel.port1.close();
    };
  }, []);
  return isPainted;
}
