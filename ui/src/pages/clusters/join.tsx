// The dialog that joins a cluster: creates a token, shows the command and waits for the agent.

import { Button, Modal, NativeSelect, TextInput } from '@mantine/core';
import { type FormEvent, useState } from 'react';
import { type Platform, createCluster, issueToken } from '../../api/actions';
import { views } from '../../api/paths';
import { usePermissions } from '../../api/permissions';
import { ApiError, unreachable } from '../../api/request';
import type { ClusterPage, Clusters, JoinTokenIssued, Problem } from '../../api/views';
import { age } from '../../format';
import { useNow, useView } from '../../live/live';
import { Command } from '../../components/command';
import { ContactText } from '../../components/metrics/metrics';
import { HealthIcon } from '../../components/health-indicators';
import { ClusterLink } from '../../components/links';
import { ProblemNote } from '../../components/panel';

const NEW = '';

export default function JoinDialog({ onClose, only }: { onClose: () => void; only?: string }) {
  const { data } = useView<Clusters>(views.clusters());
  const { can } = usePermissions();
  const options = [
    ...(can('write', 'Cluster', 'federation') ? [{ value: NEW, label: 'A new cluster' }] : []),
    ...(data?.items ?? [])
      .filter((card) => can('write', 'JoinToken', `cluster:${card.name}`))
      .map((card) => ({ value: card.name, label: card.name })),
  ];
  const [picked, setChosen] = useState(only);
  const chosen = picked ?? options[0]?.value ?? NEW;
  const [name, setName] = useState('');
  const [region, setRegion] = useState('');
  const [platform, setPlatform] = useState<Platform>('machine');
  const [issued, setIssued] = useState<JoinTokenIssued & { cluster: string }>();
  const [problem, setProblem] = useState<Problem>();
  const [isBusy, setBusy] = useState(false);

  const submit = async (event: FormEvent) => {
    event.preventDefault();
    setBusy(true);
    setProblem(undefined);
    const cluster = chosen === NEW ? name.trim() : chosen;
    try {
      if (chosen === NEW) await createCluster(cluster, region.trim());
      setChosen(cluster);
      setIssued({ ...(await issueToken(cluster, platform)), cluster });
    } catch (error) {
      setProblem(error instanceof ApiError ? error.problem : unreachable());
    } finally {
      setBusy(false);
    }
  };

  return (
    <Modal
      opened
      onClose={onClose}
      title={only ? `Join token for ${only}` : 'Join a cluster'}
      size="lg"
    >
      <div className="dialog">
        {!issued && (
          <form className="dialog" onSubmit={(event) => void submit(event)}>
            {!only && (
              <div className="form-grid">
                <NativeSelect
                  label="Cluster"
                  value={chosen}
                  onChange={(event) => setChosen(event.currentTarget.value)}
                  data={options}
                />
                {chosen === NEW && (
                  <TextInput
                    label="Cluster name"
                    data-autofocus
                    required
                    placeholder="north"
                    value={name}
                    onChange={(event) => setName(event.currentTarget.value)}
                    spellCheck={false}
                  />
                )}
                {chosen === NEW && (
                  <TextInput
                    label="Region (optional)"
                    placeholder="eu"
                    value={region}
                    onChange={(event) => setRegion(event.currentTarget.value)}
                    spellCheck={false}
                  />
                )}
              </div>
            )}
            <NativeSelect
              label="Platform"
              value={platform}
              onChange={(event) => setPlatform(event.currentTarget.value as Platform)}
              data={[
                { value: 'machine', label: 'Machines: a command to paste on one of them' },
                { value: 'kubernetes', label: 'Kubernetes: the Helm chart' },
              ]}
            />
            <p className="dim">
              The token can be used once and expires in 15 minutes. It is shown only once.
            </p>
            {problem && <ProblemNote problem={problem} />}
            <div className="dialog-foot">
              <Button variant="default" size="sm" onClick={onClose}>
                Cancel
              </Button>
              <Button type="submit" size="sm" loading={isBusy}>
                Create token
              </Button>
            </div>
          </form>
        )}
        {issued && <JoinInstructions issued={issued} onClose={onClose} />}
      </div>
    </Modal>
  );
}

function JoinInstructions({
  issued,
  onClose,
}: {
  issued: JoinTokenIssued & { cluster: string };
  onClose: () => void;
}) {
  const now = useNow();
  const { data, at } = useView<ClusterPage>(views.cluster(issued.cluster));
  const left = Date.parse(issued.expiresAt) - now;
  const isConnected = data?.card.agent.state === 'Connected';
  return (
    <>
      <p>
        Run this command in cluster <strong>{issued.cluster}</strong>:
      </p>
      <Command text={issued.command} label="join command" />
      <div className="waiting" data-done={isConnected} role="status">
        <HealthIcon level={isConnected ? 'healthy' : 'unknown'} />
        {isConnected && data ? (
          <span>
            The agent of <ClusterLink name={issued.cluster} /> is connected:{' '}
            <ContactText contact={data.card.agent} at={at} />, {data.card.gateways.length} gateways,{' '}
            {data.card.dns.length} DNS proxies.
          </span>
        ) : (
          <span>
            Waiting for the agent of <strong>{issued.cluster}</strong>.{' '}
            {left > 0
              ? `The token expires in ${age(left)}.`
              : 'The token has expired: create a new one.'}
          </span>
        )}
      </div>
      <div className="dialog-foot">
        <Button size="sm" data-autofocus onClick={onClose}>
          Close
        </Button>
      </div>
    </>
  );
}
