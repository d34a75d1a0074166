/** What can go wrong with one node of three: its process, its disk, its clock, its clients, its link. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import { CallInjection } from './call-fault.ts';
import type { WallClocks } from '../rows/clock-jump.ts';
import { BitFlips, CutLater, Delay, EndlessBody, type LinkFault } from './link-fault.ts';
import { NO_SPACE } from '../rows/disk-full.ts';
import type { Direction } from '../rig/node-link.ts';
import { cutPower } from './power.ts';
import { SlowSyncs } from '../rows/slow-disk.ts';
import { SlowReader } from '../rows/slow-reader.ts';
import type { Seat, RovingCluster } from '../rig/roving-cluster.ts';
import type { Workbench } from '../rig/workbench.ts';

const DAYS_MAX = 10;
const DAY_MS = 86_400_000;
const SYNC_DELAY_MS_MAX = 200;
/** Less than the head of a follower's request. */
const CUT_BYTES_MAX = 200;
/**
 * Of one thread, of which a node has many: a replica with little to write may make a hundred syncs before one
 * has made more.
 */
const FAILING_SYNC_MAX = 3;
const HEADROOM_BYTES_MAX = 100_000;
const SEEN_TIMEOUT_MS = 15_000;
const POLL_INTERVAL_MS = 10;

/** How many kinds of fault `strikeLink`, `strikeNode` and `breakNode` have. */
export const KIND_COUNTS = { strikeLink: 7, strikeNode: 4, breakNode: 5 } as const;

/** It has begun when there is one of these. */
export interface RunningFault {
  readonly name: string;
  /** Of those that stand still, or are gone, nothing can be asked. */
  readonly isAway: boolean;
  /**
   * Resolves when it has had an effect.
   * @throws Error when it has none in time: it would prove nothing.
   */
  readonly seen: () => Promise<void>;
  readonly end: () => Promise<void>;
}

export interface SeatFaultsOptions {
  readonly random: SeededRandom;
  readonly workbench: Workbench;
  readonly clocks: WallClocks;
  readonly cluster: RovingCluster;
}

/** A caller that passes `turn` gets the kinds of fault one after the other. Otherwise chance picks a kind. */
export class SeatFaults {
  readonly #options: SeatFaultsOptions;
  readonly #counts = new Map<string, number>();

  constructor(options: SeatFaultsOptions) {
    this.#options = options;
  }

  /** How often each has struck. */
  get shown(): string {
    return [...this.#counts].map(([name, count]) => `${count} × ${name}`).join(', ');
  }

  /** Of the process, its disk, its clock or its clients: the process lives on. */
  strikeNode(seat: Seat, turn?: number): Promise<RunningFault> {
    const kinds = [this.#freeze, this.#slowDisk, this.#setClock, this.#neverRead];
    return this.#pick(kinds, KIND_COUNTS.strikeNode, turn)(seat);
  }

  /** Most of these end the process, which starts again at the end of the fault. They need `seat.disk`. */
  breakNode(seat: Seat, turn?: number): Promise<RunningFault> {
    const kinds = [this.#kill, this.#cutPower, this.#failSync, this.#turnReadOnly, this.#fillDisk];
    return this.#pick(kinds, KIND_COUNTS.breakNode, turn)(seat);
  }

  /** Of the way on which the others reach this node: it has to be one that they are connected to. */
  strikeLink(seat: Seat, turn?: number): RunningFault {
    const { random } = this.#options;
    const link = seat.link!;
    const faults: Record<string, LinkFault> = {
      'cut connections': new CutLater(random.below(CUT_BYTES_MAX)),
      'flipped bits': new BitFlips(random),
      'delayed bytes': new Delay(random),
      'bodies without end': new EndlessBody(),
    };
    const silences: Record<string, readonly Direction[]> = {
      'silent link': ['to-node', 'to-peer'],
      'link that carries nothing to the node': ['to-node'],
      'link that carries nothing from the node': ['to-peer'],
    };
    const name = this.#pick([...Object.keys(faults), ...Object.keys(silences)], KIND_COUNTS.strikeLink, turn);
    const fault = faults[name];
    if (fault === undefined) link.silence(silences[name]!);
    else link.harm(fault);
    const hasStruck = (): boolean => (fault === undefined ? link.heldBytes > 0 : fault.hits > 0);
    return this.#running(name, { end: async () => link.restore(), hasStruck });
  }

  #pick<Kind>(kinds: readonly Kind[], kindCount: number, turn: number | undefined): Kind {
    assert.equal(kinds.length, kindCount, 'KIND_COUNTS is out of date');
    return turn === undefined ? this.#options.random.pick(kinds) : kinds[turn % kindCount]!;
  }

  readonly #freeze = async ({ process }: Seat): Promise<RunningFault> => {
    await process.freeze();
    return { ...this.#running('frozen process', { end: async () => process.thaw() }), isAway: true };
  };

  readonly #slowDisk = async ({ process }: Seat): Promise<RunningFault> => {
    const { random, workbench } = this.#options;
    const syncs = await SlowSyncs.attach(process.pid, 1 + random.below(SYNC_DELAY_MS_MAX), workbench);
    return this.#running('slow disk', { end: () => syncs.end(), hasStruck: () => syncs.count > 0 });
  };

  readonly #setClock = async ({ process }: Seat): Promise<RunningFault> => {
    const { random, clocks } = this.#options;
    await clocks.jump(process, Math.round((2 * random.uniform() - 1) * DAYS_MAX * DAY_MS));
    return this.#running('jump of the clock', { end: () => clocks.jump(process, 0) });
  };

  readonly #neverRead = async ({ process }: Seat): Promise<RunningFault> => {
    const reader = await SlowReader.open(process.url);
    return this.#running('client that reads nothing', { end: async () => void (await reader.close()) });
  };

  readonly #kill = async (seat: Seat): Promise<RunningFault> => {
    await seat.process.kill();
    return { ...this.#running('killed process', { end: () => this.#startAgain(seat) }), isAway: true };
  };

  readonly #cutPower = async (seat: Seat): Promise<RunningFault> => {
    await seat.process.freeze();
    await cutPower([seat.disk!]);
    await seat.process.kill();
    return { ...this.#running('power cut', { end: () => this.#startAgain(seat) }), isAway: true };
  };

  /** One of its next syncs: a failed one ends the node, whatever that was about to be. */
  readonly #failSync = async (seat: Seat): Promise<RunningFault> => {
    const { random, workbench } = this.#options;
    const injection = await CallInjection.attach(
      seat.process.pid,
      { calls: 'sync', effect: 'error', nth: 1 + random.below(FAILING_SYNC_MAX) },
      [],
      workbench,
    );
    const end = async (): Promise<void> => {
      await injection.detach();
      // Whoever waited for it to strike has said so.
      if (injection.hits.length === 0) return;
      try {
        await seat.process.ended(SEEN_TIMEOUT_MS);
      } catch (error) {
        // SQLite takes no notice where it syncs the directory of its files, and need not: the log has what
        // they may lack.
        if (injection.hits.every((hit) => isDirectoryOfTable(hit, seat.process.pid))) return;
        throw error;
      }
      await this.#startAgain(seat);
    };
    return this.#running('failed sync', { end, hasStruck: () => injection.hits.length > 0 });
  };

  readonly #turnReadOnly = async (seat: Seat): Promise<RunningFault> => {
    await seat.process.freezeBetweenCalls();
    await seat.disk!.turnReadOnly();
    seat.process.thaw();
    const end = async (): Promise<void> => {
      await seat.process.ended(SEEN_TIMEOUT_MS);
      await this.#startAgain(seat);
    };
    return this.#running('read-only file system', { end, hasStruck: () => !seat.process.isRunning });
  };

  readonly #fillDisk = async (seat: Seat): Promise<RunningFault> => {
    const saidBefore = seat.process.stderr.length;
    await seat.disk!.fill(this.#options.random.below(HEADROOM_BYTES_MAX));
    return this.#running('full disk', {
      end: async () => seat.disk!.makeRoom(),
      hasStruck: () => NO_SPACE.test(seat.process.stderr.slice(saidBefore)),
    });
  };

  async #startAgain(seat: Seat): Promise<void> {
    await seat.disk!.mountAgain();
    this.#options.cluster.restart(seat);
    await seat.process.ready();
  }

  /**
   * Without `hasStruck`, to have begun is to have struck. What was seen once counts, though its traces go
   * with a node that is killed.
   */
  #running(
    name: string,
    {
      end,
      hasStruck = () => true,
    }: { readonly end: () => Promise<void>; readonly hasStruck?: () => boolean },
  ): RunningFault {
    let isSeen = false;
    const look = (): boolean => (isSeen ||= hasStruck());
    const seen = async (): Promise<void> => {
      const deadlineMs = performance.now() + SEEN_TIMEOUT_MS;
      while (!look()) {
        if (performance.now() > deadlineMs) {
          throw new Error(`${name}: nothing was seen of it within ${SEEN_TIMEOUT_MS} ms`);
        }
        await sleep(POLL_INTERVAL_MS);
      }
    };
    const counted = async (): Promise<void> => {
      if (look()) this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
      await end();
    };
    return { name, isAway: false, seen, end: counted };
  }
}

/**
 * A line of strace: a thread of the store has synced the directory. Where the node itself does, it has to
 * take notice.
 */
function isDirectoryOfTable(hit: string, pid: number): boolean {
  const threadId = /^(\d+) +fsync\(\d+<[^>]*\/gen-\d+>\)/.exec(hit)?.[1];
  return (
    threadId !== undefined && readFileSync(`/proc/${pid}/task/${threadId}/comm`, 'utf8').startsWith('store ')
  );
}
