// The dialog that drains or undrains a cluster.
import { drain } from '../../api/actions';
import type { ClusterCard, DrainResult } from '../../api/views';
import { ActionDialog } from '../../components/action';

function ServiceNames({ title, names }: { title: string; names: string[] }) {
  return (
    <div className="stack">
      <p className="strong">{title}</p>
      {names.length > 0 && (
        <ul className="names" tabIndex={0} aria-label={title}>
          {names.map((name) => (
            <li key={name}>
              <code>{name}</code>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}

function DrainPreview({
  result,
  isUndrain,
}: {
  result: DrainResult | undefined;
  isUndrain: boolean;
}) {
  if (!result) return <p className="dim">Loading the preview…</p>;
  const { moved, kept } = result;
  return (
    <div className="stack" style={{ gap: 12 }}>
      <ServiceNames
        title={
          moved.length === 0
            ? `No traffic ${isUndrain ? 'returns' : 'moves'}`
            : `Traffic of ${moved.length} ${moved.length === 1 ? 'service' : 'services'} ${isUndrain ? 'returns to' : 'moves away from'} ${result.cluster}`
        }
        names={moved}
      />
      {kept.length > 0 && (
        <ServiceNames
          title={`${kept.length} ${kept.length === 1 ? 'service runs' : 'services run'} only in this cluster and will still be served from it`}
          names={kept}
        />
      )}
    </div>
  );
}

export default function DrainDialog({ card, onClose }: { card: ClusterCard; onClose: () => void }) {
  const verb = card.drained ? 'undrain' : 'drain';
  return (
    <ActionDialog<DrainResult>
      title={card.drained ? `Undrain ${card.name}` : `Drain ${card.name}`}
      verb={card.drained ? 'Undrain' : 'Drain'}
      onClose={onClose}
      inputs={[card.name, verb]}
      preview={(reason) => drain(card.name, verb, true, reason)}
      apply={(reason) => drain(card.name, verb, false, reason)}
      describe={(result) => <DrainPreview result={result} isUndrain={card.drained} />}
    />
  );
}
