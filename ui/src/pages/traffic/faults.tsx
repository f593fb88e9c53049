// The panel that lists a service's injected faults and when they expire.

import { Button } from '@mantine/core';
import { Allowed } from '../../api/permissions';
import type { FaultLine } from '../../api/views';
import { Until } from '../../components/metrics/metrics';
import { RefLink } from '../../components/links';
import { Note, Panel } from '../../components/panel';

export function Faults({
  namespace,
  faults,
  at,
  onStop,
}: {
  namespace: string;
  faults: FaultLine[];
  at: number;
  onStop: () => void;
}) {
  return (
    <Panel
      title="Fault injection"
      actions={
        <Allowed verb="operate" kind="Service" location={`namespace:${namespace}`} action="stop it">
          <Button variant="default" onClick={onStop}>
            Stop…
          </Button>
        </Allowed>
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
