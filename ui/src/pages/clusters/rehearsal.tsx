// The dialog that predicts what the loss of a cluster would do to today's traffic.

import { Button, Modal } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { rehearse } from '../../api/actions';
import { problemFromError } from '../../api/request';
import { Command } from '../../components/command';
import { Loading, ProblemNote } from '../../components/panel';
import { ImpactView } from '../../resources/dialogs/impact';

export default function RehearsalDialog({ name, onClose }: { name: string; onClose: () => void }) {
  const { data, error } = useQuery({
    queryKey: ['rehearsal', name],
    queryFn: () => rehearse(name),
    gcTime: 0,
  });
  return (
    <Modal opened onClose={onClose} title={`If ${name} were lost`} size="xl">
      <div className="dialog">
        <p className="dim">
          A prediction from the gateways’ own routing code and today’s traffic. Nothing is changed.
        </p>
        {error && <ProblemNote problem={problemFromError(error)} />}
        {!data && !error && <Loading label="the rehearsal" />}
        {data && <ImpactView impact={data.impact} />}
        <Command text={`rialto rehearse --lose ${name}`} />
        <div className="dialog-foot">
          <Button size="sm" onClick={onClose}>
            Close
          </Button>
        </div>
      </div>
    </Modal>
  );
}
