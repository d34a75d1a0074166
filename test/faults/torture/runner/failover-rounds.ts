/** The rounds of the campaigns for automatic failover. Each strikes the primary, and times the recovery. */
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

import { describeSeats, untilHealed } from '../rig/arbitrated-cluster.ts';
import type { ClientProgram } from '../clients/client-program.ts';
import type { History } from '../clients/history.ts';
import type { PrimaryFault } from '../faults/primary-faults.ts';
import {
  type FaultMoments,
  type RecoveryTime,
  describeRecoveryTimes,
  firstAcknowledgedMs,
  recoveryTimeOf,
} from '../checks/recovery-times.ts';
import type { RovingRound } from './roving-campaign.ts';
import type { RovingCluster, Seat } from '../rig/roving-cluster.ts';
import type { RowContext } from './row.ts';
import { within } from '../rig/within.ts';

/** With this pause, the writers send at most 1,600 writes a second. */
const WRITER_PAUSE_MS_MAX = 40;
const ACKNOWLEDGED_BEFORE = 600;
const ACKNOWLEDGED_AFTER = 100;
/** A random delay lets the fault strike at any point between two heartbeats. */
const STRIKE_DELAY_MS_MAX = 250;
/** A primary that must go on stays cut off for longer than replicas wait before they try to take over. */
const CUT_WITHOUT_FAILOVER_MS = 3_000;
/** This is below the client's default timeout, so that the program outlasts a fault that must be repeated. */
const WRITES_BACK_TIMEOUT_MS = 10_000;
const TIMEOUT_MS = 60_000;
const ATTEMPTS_MAX = 3;

export interface FailoverRoundsOptions {
  readonly context: RowContext;
  readonly cluster: RovingCluster;
  /** The rounds use these in turn. */
  readonly faults: readonly PrimaryFault[];
  readonly program: ClientProgram;
}

export class FailoverRounds {
  readonly #options: FailoverRoundsOptions;
  readonly #times = new Map<PrimaryFault, RecoveryTime[]>();
  #repeatedCount = 0;

  constructor(options: FailoverRoundsOptions) {
    this.#options = options;
  }

  get notes(): readonly string[] {
    return [
      ...[...this.#times].map(
        ([{ name }, times]) => `${times.length} × ${name}: ${describeRecoveryTimes(times)}`,
      ),
      `${this.#repeatedCount} faults met a primary that was the only holder, and were repeated`,
    ];
  }

  async disturb({ round, load, workload, history }: RovingRound): Promise<{ readonly strikeMs: number }> {
    const { faults, program } = this.#options;
    const fault = faults[(round - 1) % faults.length]!;
    load.pace(WRITER_PAUSE_MS_MAX);
    workload.startLockRaces(load, round);
    program.start(load);
    await Promise.all([load.acknowledged(ACKNOWLEDGED_BEFORE, TIMEOUT_MS), this.#programGoesOn()]);
    const strikeMs = performance.now();
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
      const moments = await this.#strikeAndMend(fault, history);
      if (moments === undefined) {
        this.#repeatedCount += 1;
        continue;
      }
      await load.acknowledged(load.counts.ok + ACKNOWLEDGED_AFTER, TIMEOUT_MS);
      await this.#programGoesOn();
      // A program with a finding has stopped, so its pause has no end. The round fails when it is judged.
      if (program.findings.length > 0) return { strikeMs };
      const time = recoveryTimeOf(history.records, program.turnsMs, moments);
      this.#times.set(fault, [...(this.#times.get(fault) ?? []), time]);
      this.#log(`round ${round}, ${fault.name}: ${JSON.stringify(time)}`);
      return { strikeMs };
    }
    throw new Error(`round ${round}: the primary was the only holder at each of ${ATTEMPTS_MAX} faults`);
  }

  /**
   * Returns undefined if the primary dropped all its replicas from the record just before the fault. That
   * happens on a busy machine, and no replica may take over then.
   */
  async #strikeAndMend(fault: PrimaryFault, history: History): Promise<FaultMoments | undefined> {
    await sleep(this.#options.context.random.uniform() * STRIKE_DELAY_MS_MAX);
    const primary = await untilHealed(this.#options.cluster);
    const writesBefore = history.records.length;
    const strikeMs = performance.now();
    await fault.strike(primary);
    const struckMs = performance.now();
    this.#log(`${primary.name} is ${fault.name}`);

    let areWritesBack: boolean;
    let mendMs: number;
    try {
      areWritesBack = await within(
        WRITES_BACK_TIMEOUT_MS,
        () => firstAcknowledgedMs(history.records.slice(writesBefore), struckMs) !== undefined,
      );
      // The program must get over the fault while it lasts.
      if (areWritesBack) await this.#programGoesOn();
      else await this.#requireOnlyHolder(primary, fault);
      if (!fault.needsFailover) {
        await sleep(Math.max(0, strikeMs + CUT_WITHOUT_FAILOVER_MS - performance.now()));
      }
    } finally {
      this.#log(`the fault of ${primary.name} ends`);
      mendMs = performance.now();
      fault.mend(primary);
    }

    const successor = await untilHealed(this.#options.cluster);
    if (!areWritesBack) return undefined;
    if (fault.needsFailover !== (successor !== primary)) {
      throw new Error(`${primary.name} was ${fault.name}, and afterwards ${successor.name} is the primary`);
    }
    return { strikeMs, struckMs, mendMs, healedMs: performance.now() };
  }

  /** Resolves when the program has taken one more turn, or has a finding. */
  async #programGoesOn(): Promise<void> {
    const { program } = this.#options;
    const turnCount = program.turnsMs.length;
    const hasGoneOn = (): boolean => program.turnsMs.length > turnCount || program.findings.length > 0;
    if (await within(TIMEOUT_MS, hasGoneOn)) return;
    throw new Error(`the program on the client made no progress within ${TIMEOUT_MS} ms`);
  }

  /** @throws Error unless the replicas know that the record names the primary alone. */
  async #requireOnlyHolder(primary: Seat, fault: PrimaryFault): Promise<void> {
    const replicas = this.#options.cluster.seats.filter((seat) => seat !== primary);
    const statuses = await Promise.all(replicas.map(({ process }) => process.status()));
    const isNoReplicaHolder = statuses.every(
      ({ nodeId, failover }) => failover?.record?.holders.includes(nodeId) === false,
    );
    if (fault.needsFailover && isNoReplicaHolder) return;
    throw new Error(
      `${primary.name} was ${fault.name}, and no write was acknowledged within ` +
        `${WRITES_BACK_TIMEOUT_MS} ms: ${await describeSeats(replicas)}`,
    );
  }

  /** Writes to a file beside the nodes' logs, so that a reader can match their lines with the faults. */
  #log(line: string): void {
    const file = this.#options.context.workbench.path('faults.log');
    appendFileSync(file, `${new Date().toISOString()} ${line}\n`);
  }
}
