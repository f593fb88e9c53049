// The dialog that ends a rollout, by rolling back or by keeping the current weights.
import { steerRollout } from '../api/actions';
import type { Rollout, Steer, Written } from '../api/views';
import { ActionDialog } from '../parts/action';

type Ended = Written & { command: string };

/** Quotes text for a POSIX shell. */
function quoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/** Confirms the end of a rollout, and shows what will happen to the traffic. */
export default function RolloutDialog({
  rollout,
  how,
  onClose,
}: {
  rollout: Rollout;
  how: Steer;
  onClose: () => void;
}) {
  const { service, to, percent, before } = rollout;
  const isBack = how === 'stop';
  const command = (reason: string) =>
    `rialto rollout stop ${service}${isBack ? '' : ' --keep'}${reason === '' ? '' : ` --reason ${quoted(reason)}`}`;
  const weights = Object.entries(before).map(([name, weight]) => `${name}=${weight}`);
  return (
    <ActionDialog<Ended>
      title={`End the rollout to ${to}`}
      verb={isBack ? 'Roll back' : 'Keep current weights'}
      onClose={onClose}
      wish={[service, how]}
      preview={async (reason) => {
        const written = await steerRollout(service, how, true, reason);
        return { ...written, command: command(reason) };
      }}
      apply={(reason) => steerRollout(service, how, false, reason)}
      describe={() => (
        <p>
          {isBack
            ? `The previous weights are restored: ${weights.join(', ')}.`
            : `${to} keeps ${percent} % of the traffic, and no further steps run.`}
        </p>
      )}
    />
  );
}
