// Says who gains access by a change.

import type { components } from '../api.gen';
import { Note } from './panel';

export type AccessGain = components['schemas']['AccessGain'];

const SHOWN = 10;

export function AccessGains({ gains = [] }: { gains?: AccessGain[] }) {
  if (gains.length === 0) return null;
  return (
    <Note level="degraded" title="Callers would gain access">
      {gains.slice(0, SHOWN).map(({ service, callers, requests }, index) => (
        <p key={index}>
          {service} opens to <strong>{callers}</strong>: {requests}
        </p>
      ))}
      {gains.length > SHOWN && <p className="small">And {gains.length - SHOWN} more.</p>}
    </Note>
  );
}
