/** Finds the position that a restore would reach, without restoring. */
import { ambiguousTime, readingsOf, toTimeOfDay } from '../../protocol/clock-correction.ts';
import type { Moment } from '../../protocol/moment.ts';
import { type Position, formatPosition } from '../../protocol/position.ts';
import { ArchiveReader, type ReaderOptions } from '../archive-reader.ts';
import { planRestore, type RestorePlan, spanOf } from '../restore-plan.ts';

type MomentOptions = ReaderOptions & { readonly moment?: Moment | undefined };

export interface ResolvedMoment {
  readonly plan: RestorePlan;
  /** The position of the last write that a restore includes. */
  readonly position: Position;
  /** The time of day of that write, or the snapshot's time if the restore replays no log. */
  readonly wallMs: number;
}

/**
 * Resolves a moment, or the archive's last write. It reads only the log objects around the moment.
 * @throws ShiplogError `not-archived`, `archive-damaged`, `bad-request`; the object store's errors.
 */
export async function resolveMoment(options: MomentOptions): Promise<ResolvedMoment> {
  return await resolveTranslated(options, await translateMoment(options));
}

/**
 * Turns a time of day into the cluster time by which the archive is dated, as `planRestore` needs it.
 * @throws ShiplogError `bad-request` if the time can mean several positions.
 */
export async function translateMoment(options: MomentOptions): Promise<Moment | undefined> {
  const { catalog, moment } = options;
  if (moment?.kind !== 'time') return moment;
  const readings = readingsOf(catalog.corrections, moment.wallMs).map((wallMs) => ({ ...moment, wallMs }));
  if (readings.length === 1) return readings[0];
  const positions = new Set<string>();
  for (const reading of readings) {
    const resolved = spanOf(catalog, reading) && (await resolveTranslated(options, reading));
    positions.add(resolved ? formatPosition(resolved.position) : 'a moment that is not archived');
  }
  if (positions.size > 1) throw ambiguousTime(new Date(moment.wallMs).toISOString(), [...positions]);
  return readings[0];
}

async function resolveTranslated(
  options: ReaderOptions,
  moment: Moment | undefined,
): Promise<ResolvedMoment> {
  const { catalog } = options;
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
  return {
    plan,
    position: catalog.history.positionOf(last.lastLsn),
    wallMs: toTimeOfDay(catalog.corrections, last.wallMs),
  };
}
