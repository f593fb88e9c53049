// The panel that lists a service's injected faults and when they expire.

import { Button } from '@mantine/core';
import type { FaultLine } from '../api/views';
import { Until } from '../components/metrics';
import { RefLink } from '../components/links';
import { Note, Panel } from '../components/panel';

export function Faults({
  faults,
  at,
  onStop,
}: {
  faults: FaultLine[];
  at: number;
  onStop: () => void;
}) {
  return (
    <Panel
      title="Fault injection"
      actions={
        <Button variant="default" size="sm" onClick={onStop}>
          Stop…
        </Button>
      }
    >
      <div className="stack">
        {faults.map(({ text, policy, until, leftMs }, index) => (
          <Note key={index} level="degraded" title={<span className="wrap">{text}</span>}>
            <p className="wrap">
              Ends <Until time={until} ms={leftMs} at={at} />; defined in <RefLink of={policy} />
            </p>
          </Note>
        ))}
      </div>
    </Panel>
  );
}
