/**
 * Makes the passes of retention over one cluster's archive. A pass can fail or be cut off at any step:
 *
 * 1. List the archive, and stop unless this primary's epoch is the latest.
 * 2. Verify the base, which is the oldest snapshot that stays.
 * 3. Delete the manifests before the base. From now on, no restore begins there.
 * 4. Delete what has been obsolete for the grace. The restores that began earlier have had their time.
 * 5. Join small log objects. A later pass finds their pieces obsolete.
 */
import { messageOf } from '../../base/errors.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { type Clock, nextTurn } from '../../env/time/clock.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import type { ArchiveOptions } from '../archive-options.ts';
import { buildCatalog, type Catalog } from '../catalog.ts';
import type { ArchiveObject } from '../format/object-names.ts';
import { loadCatalog, turnIfLarge } from '../load-catalog.ts';
import { totalBytes, type ListedObject, type ObjectStore } from '../object-store.ts';
import { GracePeriod } from './grace-period.ts';
import { joinLog } from './join-log.ts';
import { planJoins } from './join-plan.ts';
import type { ObjectChecker } from './object-checker.ts';
import { needsDamagedObject, planRetention, type RetentionPlan } from './retention-plan.ts';
import { retentionTiming } from './retention-timing.ts';
import { sizeBound } from './size-bound.ts';

export interface CleanerOptions {
  readonly archive: ArchiveOptions;
  readonly clusterId: string;
  /** The epoch of this primary. */
  readonly epoch: EpochRef;
  readonly clock: Clock;
  /** Returns the cluster time, which the archive's objects carry. It may be far from the wall clock. */
  readonly nowMs: () => number;
  readonly logger: Logger;
  readonly checker: ObjectChecker;
}

export interface PassResult {
  /** The archive after the pass, without what the archiver has stored meanwhile. */
  readonly catalog: Catalog;
  readonly needsSnapshot: boolean;
  /** True if a later pass can free room, even if nothing more is stored. */
  readonly canDeleteMore: boolean;
  /** What an operator has to look at: a rival primary, a damaged object or a refused request. */
  readonly problem: string | undefined;
  /** True if the problem is damage that a later snapshot has made up for. It only limits the archive's reach. */
  readonly isHealed: boolean;
}

/** A backlog of joins must not keep the next pass, and with it the size bound, waiting. */
const JOIN_RUNS_PER_PASS_MAX = 48;
const PARALLEL_DELETES_MAX = 16;

export class ArchiveCleaner {
  readonly #options: CleanerOptions;
  readonly #checker: ObjectChecker;
  readonly #grace: GracePeriod;
  #lastListed: Catalog | undefined;
  /** Each run gets one attempt, so that objects which are full or unreadable are not read in every pass. */
  #joinedThroughLsn = 0;

  constructor(options: CleanerOptions) {
    const { archive, checker } = options;
    this.#options = options;
    this.#checker = checker;
    this.#grace = new GracePeriod(retentionTiming(archive.retentionMs).graceMs);
  }

  /** @throws the store's errors; ShiplogError `archive-damaged` if the line of history can't be read. */
  async pass(signal: AbortSignal): Promise<PassResult> {
    const { archive, epoch, clock, logger } = this.#options;
    const listed = await this.#list(signal);
    await this.#checker.forgetMended(listed, signal);
    if (listed.history.current?.id !== epoch.id || listed.rivalEpochs.length > 0) {
      return {
        catalog: listed,
        needsSnapshot: false,
        canDeleteMore: false,
        problem: whyNotLatest(listed, epoch),
        isHealed: false,
      };
    }

    const plan = await this.#planWithVerifiedBase(listed, signal);
    const manifests = plan.expired.filter(({ kind }) => kind === 'manifest');
    for (const { name } of manifests) await archive.store.delete(name, signal);
    await turnIfLarge(clock, listed.objects);
    const { deleted, keptBytes, failure } = await this.#deleteObsolete(plan, listed, signal);
    await turnIfLarge(clock, listed.objects);
    const removed = new Set([...manifests, ...deleted].map(({ name }) => name));
    const remaining = listed.objects.filter(({ name }) => !removed.has(name));

    // Joining takes room until the pieces are gone, so it waits while the store refuses to delete.
    const roomBytes = sizeBound(archive.sizeBytesMax).urgentBytes - totalBytes(remaining);
    const joining = failure === undefined ? await this.#join(plan, listed, roomBytes, signal) : undefined;
    const joined = joining?.joined ?? [];
    if (removed.size + joined.length > 0) {
      logger.debug('cleaned up the archive', { deletedCount: removed.size, joinedCount: joined.length });
    }
    await turnIfLarge(clock, listed.objects);
    const catalog = buildCatalog({ ...listed, objects: [...remaining, ...joined] });
    // Joining may have found damage.
    const { needsSnapshot } = await this.#plan(catalog);
    return {
      catalog,
      needsSnapshot,
      canDeleteMore: failure === undefined && (keptBytes > 0 || joined.length > 0),
      problem: failure ?? joining?.failure ?? this.#checker.latestDamage ?? catalog.problems.at(-1)?.message,
      isHealed:
        (failure ?? joining?.failure) === undefined && !needsDamagedObject(catalog, this.#checker.damaged),
    };
  }

  /** A listing beside an upload may show a mark but not the log before it. So a new gap is listed twice. */
  async #list(signal: AbortSignal): Promise<Catalog> {
    const { archive, clusterId, clock } = this.#options;
    const knownGapLsn = this.#lastListed?.gaps.at(-1)?.afterLsn;
    const load = (): Promise<Catalog> =>
      loadCatalog(archive.store, clusterId, { signal, clock, manifests: this.#lastListed?.manifests });
    this.#lastListed = await load();
    const gap = this.#lastListed.gaps.at(-1);
    if (gap !== undefined && gap.afterLsn !== knownGapLsn) this.#lastListed = await load();
    return this.#lastListed;
  }

  /** A plan for a busy week takes about as long as its catalog, so each gets a turn of the event loop. */
  async #plan(catalog: Catalog): Promise<RetentionPlan> {
    await nextTurn(this.#options.clock);
    const { retentionMs, sizeBytesMax } = this.#options.archive;
    const nowMs = this.#options.nowMs();
    return planRetention({ catalog, nowMs, retentionMs, sizeBytesMax, damaged: this.#checker.damaged });
  }

  /** A damaged snapshot is no candidate in the next round, so the loop ends. */
  async #planWithVerifiedBase(catalog: Catalog, signal: AbortSignal): Promise<RetentionPlan> {
    for (;;) {
      const plan = await this.#plan(catalog);
      if (plan.base === undefined || (await this.#checker.verifySnapshot(plan.base, signal))) return plan;
    }
  }

  async #deleteObsolete(
    plan: RetentionPlan,
    catalog: Catalog,
    signal: AbortSignal,
  ): Promise<Deletion & { readonly keptBytes: number }> {
    const { archive, clock } = this.#options;
    const unneeded = [...plan.leftovers, ...plan.expired.filter(({ kind }) => kind !== 'manifest')];
    const obsolete = [...plan.log.flatMap(({ pieces }) => pieces), ...unneeded];
    const { urgentBytes, offeredBytes } = sizeBound(archive.sizeBytesMax);
    const excessBytes = catalog.sizeBytes > urgentBytes ? catalog.sizeBytes - offeredBytes : 0;
    const dueNames = this.#grace.select(obsolete, clock.monotonicMs(), excessBytes);

    let due = unneeded.filter(({ name }) => dueNames.has(name));
    for (const { object, pieces: allPieces } of plan.log) {
      const pieces = allPieces.filter(({ name }) => dueNames.has(name));
      if (pieces.length > 0) due = due.concat(await this.#checker.verifyPieces({ object, pieces }, signal));
    }
    const deletion = await deleteObjects(archive.store, due, signal);
    return { ...deletion, keptBytes: totalBytes(obsolete) - totalBytes(deletion.deleted) };
  }

  /** A failure ends the joining but not the pass, whose result the size bound depends on. */
  async #join(
    plan: RetentionPlan,
    { snapshots }: Catalog,
    roomBytes: number,
    signal: AbortSignal,
  ): Promise<{ readonly joined: readonly ArchiveObject[]; readonly failure?: string }> {
    const { archive, nowMs } = this.#options;
    const log = plan.log
      .map(({ object }) => object)
      .filter(({ lastLsn }) => lastLsn > this.#joinedThroughLsn);
    const { periodMs } = retentionTiming(archive.retentionMs);
    const runs = planJoins({ log, snapshots, nowMs: nowMs(), periodMs });
    const joined: ArchiveObject[] = [];
    for (const run of runs.slice(0, JOIN_RUNS_PER_PASS_MAX)) {
      if (totalBytes(joined) + totalBytes(run) > roomBytes) break;
      this.#joinedThroughLsn = run.at(-1)!.lastLsn;
      try {
        const pieces = this.#checker.readLog(run, signal);
        for await (const { body, ...object } of joinLog(pieces, archive.compress)) {
          await archive.store.put(object.name, body, signal);
          joined.push(object);
        }
      } catch (error) {
        signal.throwIfAborted();
        return { joined, failure: messageOf(error) };
      }
    }
    return { joined };
  }
}

function whyNotLatest({ history, rivalEpochs }: Catalog, own: EpochRef): string {
  const rival = [history.current, ...rivalEpochs].find(
    (epoch) => epoch !== undefined && epoch.id !== own.id && epoch.number >= own.number,
  );
  if (rival === undefined) return `the archive has lost this primary's epoch ${own.number}`;
  return (
    `another primary has archived epoch ${rival.number} (id ${rival.id}), and this one is in epoch ` +
    `${own.number}. A restore may follow the other one, and nothing expires. If this node is the rightful ` +
    `primary, run "shiplog promote --force" on it until its epoch is above ${rival.number}`
  );
}

interface Deletion {
  readonly deleted: readonly ListedObject[];
  /** Why the first deletion that failed did so. */
  readonly failure: string | undefined;
}

/**
 * Deletes objects, several at a time. An object that the store refuses to delete does not keep the others. If
 * all requests of a round fail, the store is taken to be down, and the rest is left.
 */
async function deleteObjects(
  store: ObjectStore,
  objects: readonly ListedObject[],
  signal: AbortSignal,
): Promise<Deletion> {
  const deleted: ListedObject[] = [];
  let failure: string | undefined;
  for (let start = 0; start < objects.length; start += PARALLEL_DELETES_MAX) {
    const round = objects.slice(start, start + PARALLEL_DELETES_MAX);
    const results = await Promise.allSettled(round.map(({ name }) => store.delete(name, signal)));
    signal.throwIfAborted();
    for (const [index, result] of results.entries()) {
      if (result.status === 'fulfilled') deleted.push(round[index]!);
      else failure ??= messageOf(result.reason);
    }
    if (results.every(({ status }) => status === 'rejected')) break;
  }
  return { deleted, failure };
}
