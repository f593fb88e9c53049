// The dialog that shifts a service's traffic between backend services or between clusters.
import { Button, NativeSelect, Slider } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useState } from 'react';
import { shift } from '../../api/actions';
import { views } from '../../api/paths';
import type { ServicePage, Services, Shifted } from '../../api/views';
import { useView } from '../../live/live';
import { ActionDialog } from '../../components/action';
import { Diff } from '../../components/changes';
import { Segments } from '../../components/segments';

const SEARCH_DEBOUNCE_MS = 150;
const TOTAL_WEIGHT = 100;
/** The API's maximum page size. */
const PAGE_SIZE = 500;

/** Sets one weight. With two backends the weights sum to 100; with more they are independent. */
export function withWeight(
  weights: Record<string, number>,
  name: string,
  weight: number,
): Record<string, number> {
  const names = Object.keys(weights);
  if (names.length !== 2) return { ...weights, [name]: weight };
  return Object.fromEntries(
    names.map((one) => [one, one === name ? weight : TOTAL_WEIGHT - weight]),
  );
}

type Between = 'services' | 'clusters';

/**
 * Initial weights for each kind of split: the current ones, or everything to the service itself.
 */
export function initialWeights(
  name: string,
  { backends, clusters, byCluster }: NonNullable<ServicePage['shift']>,
): Record<Between, Record<string, number>> {
  const weights = (of: typeof backends) =>
    Object.fromEntries(
      of.map((backend) => [backend.name, Math.round(backend.share * TOTAL_WEIGHT)]),
    );
  return {
    services: byCluster ? { [name]: TOTAL_WEIGHT } : weights(backends),
    clusters: weights(clusters),
  };
}

export default function ShiftDialog({ page, onClose }: { page: ServicePage; onClose: () => void }) {
  const { namespace, name } = page.row;
  const shiftable = page.shift ?? { backends: [], clusters: [], byCluster: false, command: '' };
  const canSplitByCluster = shiftable.clusters.length > 0;
  const [between, setBetween] = useState<Between>(
    canSplitByCluster && shiftable.byCluster ? 'clusters' : 'services',
  );
  const [all, setAll] = useState(() => initialWeights(name, shiftable));
  const weights = all[between];
  const setWeights = (change: (before: Record<string, number>) => Record<string, number>) =>
    setAll((before) => ({ ...before, [between]: change(before[between]) }));
  const names = Object.keys(weights);
  const sum = Object.values(weights).reduce((all, weight) => all + weight, 0);
  const [inputs] = useDebouncedValue(weights, SEARCH_DEBOUNCE_MS);
  return (
    <ActionDialog<Shifted>
      title={`Shift traffic of ${namespace}/${name}`}
      verb="Shift traffic"
      onClose={onClose}
      inputs={[namespace, name, JSON.stringify(inputs)]}
      preview={(reason) => shift(namespace, name, inputs, true, reason)}
      apply={(reason) => shift(namespace, name, weights, false, reason)}
      isNoOp={(preview) =>
        preview.outcome === 'unchanged' || JSON.stringify(inputs) !== JSON.stringify(weights)
      }
      describe={(preview) => <ShiftPreview preview={preview} />}
    >
      <div className="weights">
        {canSplitByCluster && (
          <div className="stack" style={{ gap: 6 }}>
            <Segments
              label="Split traffic between"
              value={between}
              onChange={(one) => setBetween(one === 'clusters' ? 'clusters' : 'services')}
              options={[
                { value: 'services', label: 'Between services' },
                { value: 'clusters', label: 'Between clusters' },
              ]}
            />
            {between === 'clusters' && (
              <p className="small dim">
                Each exporting cluster serves its share. If one cannot, the others take over.
              </p>
            )}
          </div>
        )}
        {names.map((backend, index) => (
          <div key={backend} className="weight">
            <span className="strong wrap" id={`weight-${backend}`}>
              {backend}
            </span>
            <Slider
              value={weights[backend] ?? 0}
              onChange={(weight) => setWeights((before) => withWeight(before, backend, weight))}
              min={0}
              max={TOTAL_WEIGHT}
              step={1}
              label={null}
              thumbProps={{
                ...(index === 0 ? { 'data-autofocus': true } : {}),
                'aria-labelledby': `weight-${backend}`,
                'aria-valuetext': `weight ${weights[backend] ?? 0}`,
              }}
            />
            <output className="number strong">
              {weights[backend] ?? 0}
              {names.length === 2 ? ' %' : ` of ${sum}`}
            </output>
          </div>
        ))}
        {between === 'services' && (
          <AddBackend
            namespace={namespace}
            taken={[name, ...names]}
            onAdd={(added) => setWeights((before) => ({ ...before, [added]: 0 }))}
          />
        )}
      </div>
    </ActionDialog>
  );
}

/** Adds another service of the namespace as a backend. The dry run checks that it is eligible. */
function AddBackend({
  namespace,
  taken,
  onAdd,
}: {
  namespace: string;
  taken: string[];
  onAdd: (name: string) => void;
}) {
  const { data } = useView<Services>(views.services({ search: namespace, limit: PAGE_SIZE }));
  const free = (data?.items ?? []).filter(
    (row) => row.namespace === namespace && !taken.includes(row.name),
  );
  const [chosen, setChosen] = useState('');
  // Stay rendered while loading, to avoid a layout shift.
  if (data !== undefined && free.length === 0) return null;
  return (
    <div className="row" style={{ alignItems: 'end' }}>
      <NativeSelect
        label="Additional backend"
        value={chosen}
        onChange={(event) => setChosen(event.currentTarget.value)}
        data={[{ value: '', label: 'Choose a service' }, ...free.map((row) => row.name)]}
      />
      <Button
        variant="default"
        size="sm"
        disabled={chosen === ''}
        onClick={() => {
          onAdd(chosen);
          setChosen('');
        }}
      >
        Add
      </Button>
    </div>
  );
}

function ShiftPreview({ preview }: { preview: Shifted | undefined }) {
  if (!preview) return <p className="dim">Loading the preview…</p>;
  if (preview.outcome === 'unchanged')
    return <p>Nothing: traffic is already split this way. Move a slider.</p>;
  return (
    <>
      <p>
        New requests follow the new weights as soon as a gateway serves the revision; open
        connections are not closed.
      </p>
      <Diff text={preview.diff} />
    </>
  );
}
