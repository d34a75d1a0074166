/** Finds the position that a restore would reach, without restoring. */
import type { Moment } from '../../protocol/moment.ts';
import type { Position } from '../../protocol/position.ts';
import { ArchiveReader, type ReaderOptions } from '../archive-reader.ts';
import { planRestore, type RestorePlan } from '../restore-plan.ts';

export interface ResolvedMoment {
  readonly plan: RestorePlan;
  /** The position of the last write that a restore includes. */
  readonly position: Position;
  /** The time of that write, or the snapshot's time if the restore replays no log. */
  readonly wallMs: number;
}

/**
 * Resolves a moment, or the archive's last write. It reads only the log objects around the moment.
 * @throws ShiplogError `not-archived`, `archive-damaged`; the object store's errors.
 */
export async function resolveMoment(
  options: ReaderOptions & { readonly moment?: Moment | undefined },
): Promise<ResolvedMoment> {
  const { catalog, moment } = options;
  const plan = planRestore(catalog, moment);
  const { snapshot, log, throughLsn, throughMs = Infinity } = plan;
  // The last write is in the first object with a later frame, or at the end of the object before that one.
  const laterIndex = log.findIndex(({ wallMs }) => wallMs > throughMs);
  const firstIndex = laterIndex === -1 ? log.length - 1 : laterIndex - 1;
  const afterLsn = log[firstIndex - 1]?.throughLsn ?? snapshot.lsn;

  let last = { lastLsn: snapshot.lsn, wallMs: snapshot.wallMs };
  for await (const batch of new ArchiveReader(options).batches({ afterLsn, throughLsn })) {
    if (batch.wallMs > throughMs) break;
    last = batch;
  }
  return { plan, position: catalog.history.positionOf(last.lastLsn), wallMs: last.wallMs };
}
