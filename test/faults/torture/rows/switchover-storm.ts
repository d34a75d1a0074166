/**
 * No fault, but a planned switchover every second while 32 writers go on, and read what they wrote on
 * nodes chosen at random. Nothing may be lost or left behind, no read may be older than its `min`, and
 * the time without an acknowledged write is measured as clients see it. A round is one switchover.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { requireSuccess } from '../../histories/success.ts';
import { type Finding } from '../checks/history-check.ts';
import { History } from '../clients/history.ts';
import { postPromote } from '../clients/promotion.ts';
import { Workload } from '../clients/workload.ts';
import type { Row, RowContext, RowResult } from '../runner/row.ts';
import { countsOf } from '../runner/round-load.ts';
import { SessionReads } from '../clients/session-reads.ts';
import { acknowledgementsOf } from '../checks/recovery-times.ts';
import { RovingCheck } from '../checks/roving-check.ts';
import { type Seat, RovingCluster } from '../rig/roving-cluster.ts';
import type { Load } from '../clients/load.ts';
import { longestGapMs, percentile } from '../checks/write-gap.ts';

const SWITCHOVER_INTERVAL_MS = 1_000;
const WARM_UP_ACKNOWLEDGED = 500;
const ACKNOWLEDGED_TIMEOUT_MS = 60_000;
/** One that is refused, since another change is just coming to its end, is asked for again for so long. */
const SWITCHOVER_TIMEOUT_MS = 20_000;
const RETRY_MS = 50;
/** Clients may feel a switchover a little after it is announced. */
const AFTERMATH_MS = 300;
/** All is one round of the history: writers never stop. */
const ROUND = 1;
const GAP_MS_MAX = 1_000;
const GAP_MS_AIM = 100;

const ROUNDS = { full: 120, release: 30, short: 4 } as const;

export const switchoverStorm: Row = {
  name: 'switchover-storm',
  summary: 'a switchover every second under load, with reads that must not be older than the own write',
  requirements: [],
  rounds: ROUNDS,
  judgesTime: true,
  isOneCluster: true,
  run: async (context) => {
    const { workbench, nodeEnvironment } = context;
    return new SwitchoverStorm(
      context,
      await RovingCluster.start({ workbench, nodeEnvironment, hasLinks: false }),
    ).run();
  },
};

interface Switchover {
  readonly startMs: number;
  readonly endMs: number;
}

class SwitchoverStorm {
  readonly #context: RowContext;
  readonly #cluster: RovingCluster;
  readonly #history = new History();
  readonly #reads: SessionReads;
  readonly #switchovers: Switchover[] = [];
  readonly #epochIds = new Set<string>();
  #refusals = 0;

  constructor(context: RowContext, cluster: RovingCluster) {
    this.#context = context;
    this.#cluster = cluster;
    this.#reads = new SessionReads(cluster.urls, context.random);
  }

  async run(): Promise<RowResult> {
    const { random, rounds } = this.#context;
    const before = await this.#cluster.settled();
    const check = new RovingCheck(
      { history: this.#history, random, mayBeSetAside: false },
      before.visibleLsn,
    );
    const workload = new Workload({
      urls: this.#cluster.urls,
      ack: 'local',
      history: this.#history,
      random,
      onAcknowledged: (own) => this.#reads.follow(own, this.#history),
    });

    const load = workload.start(ROUND);
    try {
      await load.acknowledged(WARM_UP_ACKNOWLEDGED, ACKNOWLEDGED_TIMEOUT_MS);
      let primary = before.primary;
      for (let round = 1; round <= rounds; round += 1) primary = await this.#switchOver(round, primary, load);
      await load.acknowledged(load.counts.ok + WARM_UP_ACKNOWLEDGED, ACKNOWLEDGED_TIMEOUT_MS);
    } finally {
      await load.stop();
      this.#reads.close();
    }
    requireSuccess('writes', this.#history.records);

    const settled = await this.#cluster.settled();
    const judged = await check.judgeRound(ROUND, this.#cluster, settled);
    const leftBehind: readonly Finding[] =
      judged.setAside === 0
        ? []
        : [
            {
              kind: 'different',
              key: '',
              detail: `${judged.setAside} writes are in salvage files, though every switchover was planned`,
            },
          ];
    const findings = [
      ...judged.findings,
      ...leftBehind,
      ...this.#reads.judge(this.#history),
      ...this.#late(),
    ];
    return this.#result([
      ...findings,
      ...(findings.length > 0 ? [] : await check.finish(this.#cluster, settled)),
    ]);
  }

  async #switchOver(round: number, primary: Seat, load: Load): Promise<Seat> {
    const { random } = this.#context;
    const target = random.pick(this.#cluster.seats.filter((seat) => seat !== primary));
    const startMs = performance.now();
    const acknowledged = load.counts.ok;
    for (;;) {
      const end = await postPromote(target.url);
      if (end.type === 'promoted') {
        if (end.kind !== 'switchover' || end.lost !== null) {
          throw new Error(
            `round ${round}: expected a switchover that gives up nothing, got ${JSON.stringify(end)}`,
          );
        }
        if (this.#epochIds.has(end.epoch.id)) {
          throw new Error(`round ${round}: epoch ${end.epoch.id} was opened before`);
        }
        this.#epochIds.add(end.epoch.id);
        break;
      }
      this.#refusals += 1;
      if (performance.now() - startMs > SWITCHOVER_TIMEOUT_MS) {
        throw new Error(
          `round ${round}: no switchover to ${target.name} within ${SWITCHOVER_TIMEOUT_MS} ms; ` +
            `it said last: ${end.code}: ${end.message}`,
        );
      }
      await sleep(RETRY_MS);
    }
    const endMs = performance.now();
    this.#switchovers.push({ startMs, endMs });
    await sleep(Math.max(0, SWITCHOVER_INTERVAL_MS - (endMs - startMs)));
    this.#context.onRound({
      round,
      acknowledged: load.counts.ok - acknowledged,
      refused: load.counts.failed,
      unknown: load.counts.unknown,
    });
    return target;
  }

  /** The few rounds of CI are not judged, because the machine is then busy with a test suite. */
  #late(): readonly Finding[] {
    if (this.#context.rounds < ROUNDS.release) return [];
    return this.#gapsMs().flatMap((gapMs, index) =>
      gapMs < GAP_MS_MAX
        ? []
        : [
            {
              kind: 'late' as const,
              key: '',
              detail:
                `no write was acknowledged for ${Math.round(gapMs)} ms in switchover ${index + 1}, ` +
                `expected less than ${GAP_MS_MAX}`,
            },
          ],
    );
  }

  #gapsMs(): readonly number[] {
    const acknowledgedMs = acknowledgementsOf(this.#history.records);
    return this.#switchovers.map(({ startMs, endMs }) =>
      longestGapMs(acknowledgedMs, startMs, endMs + AFTERMATH_MS),
    );
  }

  #result(findings: readonly Finding[]): RowResult {
    const tookMs = this.#switchovers.map(({ startMs, endMs }) => endMs - startMs);
    return {
      rounds: this.#switchovers.length,
      ...countsOf(this.#history.records),
      findings,
      notes: [
        'longest time between two acknowledged writes, per switchover: ' +
          `${spread(this.#gapsMs())} (aim ${GAP_MS_AIM} ms, bound ${GAP_MS_MAX} ms)`,
        `a switchover took ${spread(tookMs)}; ${this.#refusals} were refused and asked for again`,
        this.#reads.note,
      ],
    };
  }
}

function spread(valuesMs: readonly number[]): string {
  const shown = (share: number): string => `${Math.round(percentile(valuesMs, share))} ms`;
  return `median ${shown(0.5)}, 9 of 10 within ${shown(0.9)}, longest ${shown(1)}`;
}
