/**
 * Judges each copy of the archive's store against the logs on the nodes' disks.
 *
 * - Each time and position that the catalog offers restores to exactly the table of that moment.
 *   That holds also if retention goes on during the restore.
 * - Where an arbiter guards the log, the catalog offers nothing that a failover has discarded.
 * - What the catalog has offered stays on offer for as long as the retention says.
 * - In the end the archive has the whole surviving log, and each gap has a cause.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Catalog, Gap, Span } from '../../../../lib/archive/catalog.ts';
import { loadCatalogs } from '../../../../lib/archive/load-catalog.ts';
import { retentionTiming } from '../../../../lib/archive/retention/retention-timing.ts';
import { messageOf } from '../../../../lib/base/errors.ts';
import { MIB } from '../../../../lib/base/limits.ts';
import type { Moment } from '../../../../lib/protocol/moment.ts';
import { formatPosition } from '../../../../lib/protocol/position.ts';
import { MemoryObjectStore } from '../../../support/memory-object-store.ts';
import type { World } from '../world.ts';
import type { Branch, Branches } from './branch.ts';
import { type RestoredTable, restoreTable } from './restore-table.ts';
import type { SimulatedArchive, StoreCopy } from './simulated-archive.ts';

/** A copy of the store, and what the product's catalog makes of it. */
interface Listing {
  readonly copy: StoreCopy;
  readonly catalog: Catalog;
}

/** Cluster time differs from the world's time by less than this, unless a clock was set. */
const CLOCK_ERROR_MS = 100;
/** A node's clock may run fast, so a restore can count on only this share of the grace. */
const GRACE_SHARE = 0.95;

export class ArchiveJudge {
  readonly #world: World;
  readonly #archive: SimulatedArchive;
  readonly #branches: Branches;
  readonly #signal = new AbortController().signal;
  /** The LSNs of the surviving history that the copies so far have offered. */
  readonly #offeredLsns = new Set<number>();

  constructor(world: World, archive: SimulatedArchive, branches: Branches) {
    this.#world = world;
    this.#archive = archive;
    this.#branches = branches;
  }

  async judge(): Promise<void> {
    let listing: Listing | undefined;
    for (const copy of this.#archive.copies) {
      listing = await this.#list(copy);
      if (listing === undefined) continue;
      for (const span of listing.catalog.spans) {
        for (const moment of this.#drawMoments(listing.catalog, span)) {
          await this.#judgeMoment(listing, moment);
        }
      }
      this.#judgeRetention(listing);
    }
    this.#judgeEnd(listing);
  }

  async #list(copy: StoreCopy): Promise<Listing | undefined> {
    try {
      const [catalog] = await loadCatalogs(storeOf(copy), { signal: this.#signal });
      return catalog && { copy, catalog };
    } catch (error) {
      this.#object('archive-unrestorable', copy, `it can't be listed: ${messageOf(error)}`);
      return undefined;
    }
  }

  /** Returns both ends of a span and a moment between them, as positions and as times. */
  #drawMoments({ history }: Catalog, { fromLsn, throughLsn, fromMs, throughMs }: Span): Moment[] {
    const drawFrom = (from: number, through: number): number[] =>
      through < from ? [] : [...new Set([from, from + this.#archive.random.below(through - from), through])];
    return [
      ...drawFrom(fromLsn, throughLsn).map((lsn): Moment => ({
        kind: 'position',
        position: history.positionOf(lsn),
      })),
      ...drawFrom(fromMs, throughMs).map((wallMs): Moment => ({ kind: 'time', wallMs })),
    ];
  }

  async #judgeMoment({ copy, catalog }: Listing, moment: Moment): Promise<void> {
    const asked = moment.kind === 'time' ? `the time ${moment.wallMs}` : formatPosition(moment.position);
    const read = this.#drawCopyToRead(copy);
    let restored: RestoredTable;
    try {
      restored = await restoreTable({ store: storeOf(read), catalog, signal: this.#signal }, moment);
    } catch (error) {
      const message = `it offers ${asked}, but a restore fails after event ${read.at}: ${messageOf(error)}`;
      return this.#object('archive-unrestorable', copy, message);
    }
    this.#world.counters[moment.kind === 'time' ? 'restoresByTime' : 'restoresByPosition'] += 1;
    const { lsn, table } = restored;
    const result = `${asked} restores to ${formatPosition(catalog.history.positionOf(lsn))}`;
    const epochId = catalog.history.epochAt(lsn)?.id;
    const { surviving, all } = this.#branches;
    if (this.#isGuarded && surviving.epochIdAt(lsn) !== epochId) {
      return this.#object('archive-dead-branch', copy, `${result}, which a failover has discarded`);
    }
    const branches = (this.#isGuarded ? [surviving] : all).filter(
      (branch) => branch.epochIdAt(lsn) === epochId && isDeepStrictEqual(branch.tableAt(lsn), table),
    );
    if (branches.length === 0) {
      this.#object('archive-wrong-table', copy, `${result}, with a table that no node had there`);
    } else if (!branches.some((branch) => this.#isMoment(branch, moment, lsn, catalog))) {
      const meantLsn = moment.kind === 'time' ? branches[0]!.lsnAtTime(moment.wallMs) : moment.position.lsn;
      this.#object('archive-wrong-moment', copy, `${result}, expected LSN ${meantLsn}`);
    }
  }

  /** A restore may read its objects up to a grace after its listing, unless a bound of size cuts the grace. */
  #drawCopyToRead(listed: StoreCopy): StoreCopy {
    const { plan, copies, random } = this.#archive;
    if (plan.sizeBytesMax !== null || random.chance(0.5)) return listed;
    const { graceMs } = retentionTiming(plan.retentionMs);
    return copies.findLast(({ wallMs }) => wallMs < listed.wallMs + GRACE_SHARE * graceMs)!;
  }

  /** Returns true if `lsn` is where a restore of `moment` has to end on this branch. */
  #isMoment(branch: Branch, moment: Moment, lsn: number, { history, spans }: Catalog): boolean {
    if (moment.kind === 'position') return lsn === moment.position.lsn;
    // A clock that was ahead has left frames in the future. The archive can't know of those before its span.
    const unknownThroughLsn = this.#wasClockSet
      ? (spans.findLast(({ fromLsn }) => fromLsn <= lsn)?.fromLsn ?? 0)
      : 0;
    const meantLsn = branch.lsnAtTime(moment.wallMs, unknownThroughLsn);
    if (meantLsn <= lsn) return meantLsn === lsn;
    // The branch has a further frame up to that time. Without an arbiter, a primary can't know that it has a
    // successor. And after a clock was set, no node can know the times of the frames to come.
    const isUnknownEpoch = history.find(branch.epochIdAt(lsn + 1)!) === undefined;
    return (isUnknownEpoch && !this.#isGuarded) || this.#wasClockSet;
  }

  #judgeRetention({ copy, catalog }: Listing): void {
    const { retentionMs, sizeBytesMax } = this.#archive.plan;
    const { surviving } = this.#branches;
    const line = catalog.history.current!;
    if (sizeBytesMax !== null || this.#wasClockSet || surviving.epochIdAt(line.firstLsn) !== line.id) return;
    const isOffered = (lsn: number): boolean =>
      catalog.spans.some(({ fromLsn, throughLsn }) => fromLsn <= lsn && lsn <= throughLsn);
    const keptFromLsn = surviving.lsnAtTime(copy.wallMs - retentionMs + CLOCK_ERROR_MS);
    const lostLsn = [...this.#offeredLsns].find((lsn) => lsn >= keptFromLsn && !isOffered(lsn));
    if (lostLsn !== undefined) {
      this.#object('archive-lost-history', copy, `LSN ${lostLsn} is within the retention, and is gone`);
    }
    for (const { lastLsn, epoch } of surviving.frames) {
      const isOnLine = catalog.history.epochAt(lastLsn)?.number === epoch;
      if (isOnLine && isOffered(lastLsn)) this.#offeredLsns.add(lastLsn);
    }
  }

  #judgeEnd(listing: Listing | undefined): void {
    const { surviving } = this.#branches;
    const { endLsn } = surviving;
    const catalog = listing?.catalog;
    const throughLsn = catalog?.spans.at(-1)?.throughLsn ?? 0;
    if (throughLsn !== endLsn || catalog?.history.current?.id !== surviving.epochIdAt(endLsn)) {
      const message = `the log ends at LSN ${endLsn}, the archive at ${throughLsn} of epoch ${catalog?.history.current?.id}`;
      return this.#object('archive-behind', this.#archive.copies.at(-1)!, message);
    }
    for (const gap of catalog!.gaps) {
      this.#world.counters.archiveGaps += 1;
      if (this.#hasCause(gap)) continue;
      this.#object('archive-gap', listing!.copy, `it lacks LSNs ${gap.afterLsn + 1} to ${gap.beforeLsn}`);
    }
  }

  /** Returns true if the primary may have lacked the gap's log through no fault of the product. */
  #hasCause({ afterLsn }: Gap): boolean {
    const { plan, ruins, seededLsns } = this.#world;
    const isLogCapped = plan.retention.bytesMax < MIB || plan.faults.some(([name]) => name === 'disk-full');
    return isLogCapped || ruins.size > 0 || seededLsns.some((lsn) => lsn > afterLsn);
  }

  /** True if no failover may have discarded what all holders had. */
  get #isGuarded(): boolean {
    const { arbiter, hasForced, ruins } = this.#world;
    return arbiter !== undefined && !hasForced && ruins.size === 0;
  }

  get #wasClockSet(): boolean {
    return this.#world.machines.some(({ wasClockSet }) => wasClockSet);
  }

  /** Reports only the first violation of each kind, because later copies repeat it. */
  #object(code: string, { at }: StoreCopy, message: string): void {
    if (this.#world.violations.some((violation) => violation.code === code)) return;
    this.#world.violate(code, `the archive after event ${at}: ${message}`);
  }
}

function storeOf({ objects }: StoreCopy): MemoryObjectStore {
  const store = new MemoryObjectStore();
  for (const [name, body] of objects) store.objects.set(name, body);
  return store;
}
