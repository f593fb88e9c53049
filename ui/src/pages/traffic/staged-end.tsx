// The dialog that ends a staged change, with the previous or the new version in every cluster.

import { controlRollout } from '../../api/actions';
import type { RolloutAction, Written } from '../../api/views';
import { ActionDialog } from '../../components/action';
import { reasonFlag } from '../../resources/commands';

export default function EndStagedDialog(props: {
  service: string;
  action: RolloutAction;
  onClose: () => void;
}) {
  const { service, action, onClose } = props;
  const isRevert = action === 'stop';
  const command = (reason: string) =>
    `rialto rollout stop ${service}${isRevert ? '' : ' --keep'}${reasonFlag(reason)}`;
  return (
    <ActionDialog<Written & { command: string }>
      title={`End the staged change of ${service}`}
      verb={isRevert ? 'Revert' : 'Apply everywhere'}
      onClose={onClose}
      inputs={[service, action]}
      preview={async (reason) => ({
        ...(await controlRollout(service, action, true, reason)),
        command: command(reason),
      })}
      apply={(reason) => controlRollout(service, action, false, reason)}
      describe={() => (
        <p>
          {isRevert
            ? 'Every cluster gets the previous version.'
            : 'Every cluster gets the new version at once, without guards.'}{' '}
          Any other rollout or staged change of {service} ends in the same way.
        </p>
      )}
    />
  );
}
