// The dialog that ends a rollout, by rolling back or by keeping the current weights.
import { controlRollout } from '../../api/actions';
import type { Rollout, RolloutAction, Written } from '../../api/views';
import { ActionDialog } from '../../components/action';
import { reasonFlag } from '../../resources/commands';

type Ended = Written & { command: string };

/** Confirms the end of a rollout, and shows what will happen to the traffic. */
export default function RolloutDialog({
  rollout,
  action,
  onClose,
}: {
  rollout: Rollout;
  action: RolloutAction;
  onClose: () => void;
}) {
  const { service, to, percent, before } = rollout;
  const isRollback = action === 'stop';
  const command = (reason: string) =>
    `rialto rollout stop ${service}${isRollback ? '' : ' --keep'}${reasonFlag(reason)}`;
  const weights = Object.entries(before).map(([name, weight]) => `${name}=${weight}`);
  return (
    <ActionDialog<Ended>
      title={`End the rollout to ${to}`}
      verb={isRollback ? 'Roll back' : 'Keep current weights'}
      onClose={onClose}
      inputs={[service, action]}
      preview={async (reason) => {
        const written = await controlRollout(service, action, true, reason);
        return { ...written, command: command(reason) };
      }}
      apply={(reason) => controlRollout(service, action, false, reason)}
      describe={() => (
        <p>
          {isRollback
            ? `The previous weights are restored: ${weights.join(', ')}.`
            : `${to} keeps ${percent} % of the traffic, and no further steps run.`}
        </p>
      )}
    />
  );
}
