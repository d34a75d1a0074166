/**
 * A mixed load for a long time, with one fault after the other: does a node grow? Nobody is killed, so
 * whatever a fault leaves behind stays, and adds up.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { KIB, LIMITS } from '../../../../lib/base/limits.ts';
import { WallClocks } from './clock-jump.ts';
import { leftOpen } from '../checks/growth.ts';
import type { Finding } from '../checks/history-check.ts';
import { type MemorySample, judgeMemory } from '../checks/leak-check.ts';
import { sampleMemory, withMemoryReports } from '../checks/live-memory.ts';
import type { Row, RowContext } from '../runner/row.ts';
import { SeatFaults } from '../faults/seat-faults.ts';
import { SessionReads } from '../clients/session-reads.ts';
import { type RovingRound, runRovingCampaign } from '../runner/roving-campaign.ts';
import { openFilesOf } from '../rig/open-files.ts';
import { type Seat, RovingCluster } from '../rig/roving-cluster.ts';
import { WriteClient } from '../clients/write-client.ts';

const ROUND_MS = 15_000;
const ROUND_MS_SHORT = 5_000;
const FAULT_MS_MAX = 500;
const PAUSE_MS_MAX = 700;
/** Some are opened when they are first needed; a fault that leaves one open does so again and again. */
const FILES_MORE_MAX = 2;
/** In a short run each need may be the first. */
const FILES_MORE_MAX_SHORT = 10;
const FILLER_KEY = 'filler';
const FILLER = '.'.repeat(256 * KIB);

/** An hour, five minutes, and ten seconds. */
const ROUNDS = { full: 240, release: 20, short: 2 } as const;

export const endurance: Row = {
  name: 'endurance',
  summary: `${ROUND_MS / 1_000} s of reads and writes with one fault after the other: no node may grow`,
  requirements: ['strace', 'root'],
  rounds: ROUNDS,
  isOneCluster: true,
  run: async (context) => {
    const { workbench, random, nodeEnvironment } = context;
    const clocks = new WallClocks(workbench);
    // A cache that fills up looks like a leak, until it is full.
    const environment = { ...withMemoryReports(clocks.within(nodeEnvironment)), SHIPLOG_CACHE_BYTES: '1MiB' };
    const cluster = await RovingCluster.start({ workbench, nodeEnvironment: environment, hasLinks: true });
    const nodes = new EnduringNodes(context, cluster, new SeatFaults({ random, workbench, clocks, cluster }));
    const sessionReads = new SessionReads(cluster.urls, random);
    try {
      await fillLogBuffers(cluster);
      return await runRovingCampaign(context, cluster, {
        ack: 1,
        mayBeSetAside: false,
        // A growing table would fill SQLite's page caches, which looks like a leak, too.
        deletes: 'nearly-all-own',
        unrecordedKeys: [FILLER_KEY],
        disturb: (round) => nodes.disturb(round),
        sessionReads,
        judge: (round) => nodes.judge(round),
        notes: () => [...nodes.notes(), sessionReads.note],
      });
    } finally {
      sessionReads.close();
      await cluster.closeLinks();
    }
  },
};

/** A node keeps the end of its log in a buffer, which looks like a leak until it has grown to its bound. */
async function fillLogBuffers(cluster: RovingCluster): Promise<void> {
  const { primary } = await cluster.settled();
  const client = new WriteClient(primary.url, 1);
  try {
    for (let bytes = 0; bytes < LIMITS.tailBytesMax; bytes += FILLER.length) {
      const { outcome } = await client.write(FILLER_KEY, FILLER);
      if (outcome !== 'ok') throw new Error(`a write before the first fault was ${outcome}`);
    }
  } finally {
    client.close();
  }
}

/** What one node took, over time. */
interface Consumption {
  readonly seat: Seat;
  readonly memory: MemorySample[];
  /** Open files at the end of each round, when nothing goes on. */
  readonly files: number[];
}

/** What three nodes take while they live through one fault after the other. */
class EnduringNodes {
  readonly #context: RowContext;
  readonly #faults: SeatFaults;
  readonly #seats: readonly Seat[];
  readonly #consumption: readonly Consumption[];
  #faultCount = 0;

  constructor(context: RowContext, { seats }: RovingCluster, faults: SeatFaults) {
    this.#context = context;
    this.#faults = faults;
    this.#seats = seats;
    this.#consumption = seats.map((seat) => ({ seat, memory: [], files: [] }));
  }

  get #isShort(): boolean {
    return this.#context.rounds <= ROUNDS.short;
  }

  async disturb({ load, settled: { primary } }: RovingRound): Promise<void> {
    const { random } = this.#context;
    // What adds up is what faults leave behind, not writes: others may run beside it.
    load.ease();
    const endMs = performance.now() + (this.#isShort ? ROUND_MS_SHORT : ROUND_MS);
    while (performance.now() < endMs) {
      // Faults of the link and of a node alternate, and each sort goes through its kinds in turn.
      const turn = Math.floor(this.#faultCount / 2);
      const fault =
        this.#faultCount % 2 === 0
          ? this.#faults.strikeLink(primary, turn)
          : await this.#faults.strikeNode(random.pick(this.#seats), turn);
      this.#faultCount += 1;
      try {
        await fault.seen();
        await sleep(random.uniform() * FAULT_MS_MAX);
      } finally {
        await fault.end();
      }
      await sleep(random.uniform() * PAUSE_MS_MAX);
    }
  }

  /**
   * Takes a sample of each node. It has no findings of its own.
   * @throws Error when a node takes more and more.
   */
  async judge(round: number): Promise<readonly Finding[]> {
    for (const { seat, files, memory } of this.#consumption) {
      files.push(openFiles(seat.process.pid));
      memory.push(await sampleMemory(seat.process));
    }
    if (round === this.#context.rounds && round > 1) this.#requireConstancy();
    return [];
  }

  #requireConstancy(): void {
    const filesMoreMax = this.#isShort ? FILES_MORE_MAX_SHORT : FILES_MORE_MAX;
    for (const { seat, files, memory } of this.#consumption) {
      const { isLeaking, description } = judgeMemory(memory);
      if (isLeaking) throw new Error(`${seat.name} leaks: ${description}`);
      if (leftOpen(files) > filesMoreMax) {
        throw new Error(
          `${seat.name} has left ${leftOpen(files)} files open since the first round, ` +
            `when it had ${files[0]}`,
        );
      }
    }
  }

  notes(): readonly string[] {
    const shown = this.#consumption
      .filter(({ memory }) => memory.length > 1)
      .map(
        ({ seat, memory, files }) =>
          `${seat.name}: ${judgeMemory(memory).description}; ` +
          `${files[0]} files were open at first, and ${files[0]! + leftOpen(files)} at last`,
      );
    return [`faults: ${this.#faults.shown}`, ...shown];
  }
}

/** Sockets are left out: peers keep some for the next request, others not. */
function openFiles(pid: number): number {
  return openFilesOf(pid).filter(({ target }) => !target.startsWith('socket:')).length;
}
