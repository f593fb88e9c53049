// The dialog that reverts the configuration to an earlier revision.
import { revert } from '../../api/actions';
import { views } from '../../api/paths';
import type { ChangeLine, Changes, Reverted } from '../../api/views';
import { useView } from '../../live/live';
import { ActionDialog } from '../../components/action';
import { Diff } from '../../components/changes';
import { Age } from '../../components/metrics/metrics';

/** The API's maximum page size. */
const PAGE_SIZE = 200;
const SHOWN = 10;

export default function RevertDialog({ to, onClose }: { to: string; onClose: () => void }) {
  return (
    <ActionDialog<Reverted>
      title={`Revert to revision ${to}`}
      verb="Revert"
      onClose={onClose}
      inputs={[to]}
      preview={(reason) => revert(to, true, reason)}
      apply={(reason) => revert(to, false, reason)}
      isNoOp={(preview) => preview.changes.length === 0}
      describe={(preview) => (
        <>
          <LaterChanges than={to} />
          <RevertPreview preview={preview} />
        </>
      )}
    />
  );
}

/** Lists the changes that a revert undoes: the selected one and all later ones. */
function LaterChanges({ than }: { than: string }) {
  const { data, at } = useView<Changes>(
    views.changes({ after: than, by: 'people', limit: PAGE_SIZE }),
  );
  return data ? <RevertedChanges changes={data.items} isMore={data.more} at={at} /> : null;
}

export function RevertedChanges({
  changes,
  isMore,
  at,
}: {
  changes: ChangeLine[];
  isMore: boolean;
  at: number;
}) {
  const reverted = changes.filter(({ undo }) => undo != null);
  const count = `${reverted.length}${isMore ? ' or more' : ''}`;
  const hidden = reverted.length - SHOWN;
  if (reverted.length === 0) return null;
  return (
    <>
      <p className="strong">
        {reverted.length === 1 && !isMore
          ? 'This reverts one change, the only one since then:'
          : `This reverts ${count} changes, everything since then:`}
      </p>
      <ol className="taken" aria-label="Changes to revert">
        {reverted.slice(0, SHOWN).map((change) => (
          <li key={change.revision} className="wrap">
            {change.summary}{' '}
            <span className="dim">
              by {change.actor}, <Age ms={change.ageMs} at={at} />
            </span>
          </li>
        ))}
        {(hidden > 0 || isMore) && (
          <li className="dim">and {isMore ? 'more' : `${hidden} more`} before these</li>
        )}
      </ol>
    </>
  );
}

function RevertPreview({ preview }: { preview: Reverted | undefined }) {
  if (!preview) return <p className="dim">Loading the preview…</p>;
  if (preview.changes.length === 0)
    return <p>Nothing: every object already matches that revision.</p>;
  return (
    <div className="stack">
      <p>
        A new revision restores {preview.changes.length}{' '}
        {preview.changes.length === 1 ? 'object' : 'objects'} to{' '}
        {preview.changes.length === 1 ? 'its' : 'their'} state at that revision. The history is
        kept.
      </p>
      <Diff text={preview.diff} />
    </div>
  );
}
