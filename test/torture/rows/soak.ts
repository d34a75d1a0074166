/**
 * A mixed load for a long time, with one fault after the other: does a node grow? Nobody is killed, so
 * whatever a fault leaves behind stays, and adds up.
 */
import { readdirSync, readlinkSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

import { WallClocks } from './clock-jump.ts';
import { type Sample, grownBy, leftOpen } from '../checks/growth.ts';
import type { Finding } from '../checks/history-check.ts';
import type { History, WriteRecord } from '../clients/history.ts';
import { ownBytes } from '../checks/process-memory.ts';
import type { Row, RowContext } from '../runner/row.ts';
import { SeatFaults } from '../faults/seat-faults.ts';
import { type SessionRead, checkSessionReads } from '../checks/session-check.ts';
import { type RovingRound, runRovingCampaign } from '../runner/roving-campaign.ts';
import { type Seat, RovingCluster } from '../rig/roving-cluster.ts';
import { WriteClient } from '../clients/write-client.ts';

const ROUND_MS = 15_000;
const ROUND_MS_SHORT = 5_000;
const SAMPLE_INTERVAL_MS = 250;
const FAULT_MS_MAX = 500;
const PAUSE_MS_MAX = 700;
/** Of the samples: the runtime first grows to the size that such a load takes. */
const WARM_UP_SHARE = 0.3;
/** About half an hour. After the warm-up of such a run nothing is left to grow for. */
const LONG_ROUNDS_MIN = 100;
const GROWN_BYTES_MAX = 20 * 2 ** 20;
/** Ten seconds are all warm-up: there it only finds what grows by megabytes a second. */
const GROWN_BYTES_MAX_SHORT = 64 * 2 ** 20;
/** Some are opened when they are first needed; a fault that leaves one open does so again and again. */
const FILES_MORE_MAX = 2;
/** In a short run each need may be the first. */
const FILES_MORE_MAX_SHORT = 10;
const CONNECTIONS_PER_NODE = 32;
const READ_SHARE = 0.5;
const ANSWERED_SHARE_MIN = 0.8;

/** An hour, and ten seconds. */
const ROUNDS = { full: 240, short: 2 } as const;

export const soak: Row = {
  name: 'soak',
  summary: `${ROUND_MS / 1_000} s of reads and writes with one fault after the other: no node may grow`,
  requirements: ['strace', 'root'],
  rounds: ROUNDS,
  isOneCluster: true,
  run: async (context) => {
    const { workbench, random, nodeEnvironment } = context;
    const clocks = new WallClocks(workbench);
    // A cache that fills up looks like a leak, until it is full.
    const environment = { ...clocks.within(nodeEnvironment), SHIPLOG_CACHE_BYTES: '1MiB' };
    const cluster = await RovingCluster.start({ workbench, nodeEnvironment: environment, hasLinks: true });
    const endurance = new Endurance(context, cluster, new SeatFaults({ random, workbench, clocks, cluster }));
    try {
      return await runRovingCampaign(context, cluster, {
        ack: '1',
        mayBeSetAside: false,
        // A growing table would fill SQLite's page caches, which looks like a leak, too.
        deletes: 'nearly-all-own',
        disturb: (round) => endurance.disturb(round),
        onAcknowledged: (own) => endurance.readBack(own),
        judge: (round, _judged, history) => endurance.judge(round, history),
        notes: () => endurance.notes(),
      });
    } finally {
      endurance.close();
      await cluster.closeLinks();
    }
  },
};

/** What one node took, over time. */
interface Consumption {
  readonly seat: Seat;
  readonly ownBytes: Sample[];
  /** Open files at the end of each round, when nothing goes on. */
  readonly files: number[];
}

/** What three nodes take while they live through one fault after the other. */
class Endurance {
  readonly #context: RowContext;
  readonly #faults: SeatFaults;
  readonly #seats: readonly Seat[];
  readonly #readers: readonly { readonly url: string; readonly client: WriteClient }[];
  readonly #reads: SessionRead[] = [];
  readonly #consumption: readonly Consumption[];
  #answered = 0;

  constructor(context: RowContext, { seats, urls }: RovingCluster, faults: SeatFaults) {
    this.#context = context;
    this.#faults = faults;
    this.#seats = seats;
    this.#readers = urls.map((url) => ({ url, client: new WriteClient(url, CONNECTIONS_PER_NODE) }));
    this.#consumption = seats.map((seat) => ({ seat, ownBytes: [], files: [] }));
  }

  get #isShort(): boolean {
    return this.#context.rounds < LONG_ROUNDS_MIN;
  }

  close(): void {
    for (const { client } of this.#readers) client.close();
  }

  async disturb({ load, settled: { primary } }: RovingRound): Promise<void> {
    const { random } = this.#context;
    // What adds up is what faults leave behind, not writes: others may run beside it.
    load.ease();
    const endMs = performance.now() + (this.#isShort ? ROUND_MS_SHORT : ROUND_MS);
    const sampling = setInterval(() => this.#sample(), SAMPLE_INTERVAL_MS);
    try {
      while (performance.now() < endMs) {
        const fault = random.chance(0.5)
          ? this.#faults.strikeLink(primary)
          : await this.#faults.strikeNode(random.pick(this.#seats));
        try {
          await fault.seen();
          await sleep(random.uniform() * FAULT_MS_MAX);
        } finally {
          await fault.end();
        }
        await sleep(random.uniform() * PAUSE_MS_MAX);
      }
    } finally {
      clearInterval(sampling);
    }
  }

  #sample(): void {
    const atMs = performance.now();
    for (const { seat, ownBytes: samples } of this.#consumption) {
      samples.push({ atMs, value: ownBytes(seat.process.pid) });
    }
  }

  async readBack(own: WriteRecord): Promise<void> {
    const { random } = this.#context;
    if (own.position === undefined || !random.chance(READ_SHARE)) return;
    const { url, client } = random.pick(this.#readers);
    this.#reads.push({ own, url, answer: await client.readAtLeast(own.key, own.position) });
  }

  /** @throws Error when a node takes more and more, or too few reads were answered. */
  judge(round: number, history: History): readonly Finding[] {
    for (const { seat, files } of this.#consumption) files.push(openFiles(seat.process.pid));
    const reads = this.#reads.splice(0);
    const { findings, answered } = checkSessionReads(reads, (key) => history.writesOf(key));
    if (answered === 0 || answered < reads.length * ANSWERED_SHARE_MIN) {
      throw new Error(
        `${answered} of ${reads.length} reads were answered, expected ${ANSWERED_SHARE_MIN * 100} %`,
      );
    }
    this.#answered += answered;
    if (round === this.#context.rounds) this.#requireConstancy();
    return findings;
  }

  #requireConstancy(): void {
    const [grownMax, filesMoreMax] = this.#isShort
      ? [GROWN_BYTES_MAX_SHORT, FILES_MORE_MAX_SHORT]
      : [GROWN_BYTES_MAX, FILES_MORE_MAX];
    for (const { seat, files } of this.#consumption) {
      const grown = this.#grownBytes(seat);
      if (grown > grownMax) {
        throw new Error(`${seat.name} grew by ${mib(grown)}, expected ${mib(grownMax)} at most`);
      }
      if (leftOpen(files) > filesMoreMax) {
        throw new Error(
          `${seat.name} has left ${leftOpen(files)} files open since the first round, ` +
            `when it had ${files[0]}`,
        );
      }
    }
  }

  #grownBytes(seat: Seat): number {
    const { ownBytes: samples } = this.#consumption.find((each) => each.seat === seat)!;
    return grownBy(samples.slice(Math.floor(samples.length * WARM_UP_SHARE)));
  }

  notes(): readonly string[] {
    const shown = this.#consumption.map(
      ({ seat, ownBytes: samples, files }) =>
        `${seat.name} by ${mib(this.#grownBytes(seat))} to ${mib(samples.at(-1)!.value)}, ` +
        `with ${files[0]} files open at first and ${files[0]! + leftOpen(files)} at last`,
    );
    return [
      `faults: ${this.#faults.shown}`,
      `grew: ${shown.join('; ')}`,
      `${this.#answered} reads with min were answered`,
    ];
  }
}

/** Sockets are left out: peers keep some for the next request, others not. */
function openFiles(pid: number): number {
  const directory = `/proc/${pid}/fd`;
  return readdirSync(directory).filter(
    (descriptor) => !readlinkSync(`${directory}/${descriptor}`).startsWith('socket:'),
  ).length;
}

function mib(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}
