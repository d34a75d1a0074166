/**
 * Rounds on a cluster whose primary changes. The same cluster lives through all of them:
 *
 *   load → something breaks and is mended → all come to rest → judge
 *
 * and at the end everything once more, from every side.
 */
import type { Finding } from '../checks/history-check.ts';
import { History } from '../clients/history.ts';
import { Workload } from '../clients/workload.ts';
import { countsOf, requireLoad } from './round-load.ts';
import type { RowContext, RowResult } from './row.ts';
import { type JudgedRound, RovingCheck } from '../checks/roving-check.ts';
import type { SettledCluster, RovingCluster } from '../rig/roving-cluster.ts';
import type { SessionReads } from '../clients/session-reads.ts';
import type { SureReads } from '../clients/sure-reads.ts';
import type { Load } from '../clients/load.ts';

export interface RovingRound {
  readonly round: number;
  readonly settled: SettledCluster;
  readonly load: Load;
  readonly workload: Workload;
  readonly history: History;
}

export interface RovingCampaign {
  /** What each write asks for. */
  readonly ack: 1 | 'local' | 'step';
  /** May writes that were acknowledged be left behind, as long as a salvage file has them? */
  readonly mayBeSetAside: boolean;
  /** See `WorkloadOptions`. */
  readonly mayBeAlone?: boolean;
  /** See `WorkloadOptions`. */
  readonly deletes?: 'own' | 'nearly-all-own';
  /** See `RovingCheckOptions`. */
  readonly unrecordedKeys?: readonly string[];
  /**
   * Breaks something while the load goes on, and mends it.
   * @returns when it struck, if the writes before that have to have succeeded.
   */
  readonly disturb: (round: RovingRound) => Promise<{ readonly strikeMs: number } | void>;
  /** Reads some of the puts that were acknowledged, and passes their positions as `min`. */
  readonly sessionReads?: SessionReads;
  /** Reads the puts that were acknowledged from nodes in step. A round lasts until it has enough answers. */
  readonly sureReads?: SureReads;
  /** Something else to break, when all has come to rest and before it is judged. */
  readonly beforeJudging?: (cluster: RovingCluster) => void;
  /**
   * What else has to hold after a round without a finding.
   * @throws Error where the round proves nothing.
   */
  readonly judge?: (
    round: number,
    judged: JudgedRound,
    history: History,
  ) => readonly Finding[] | Promise<readonly Finding[]>;
  readonly notes: (setAside: Pick<JudgedRound, 'setAside' | 'acknowledgedSetAside'>) => readonly string[];
}

export function runRovingCampaign(
  context: RowContext,
  cluster: RovingCluster,
  campaign: RovingCampaign,
): Promise<RowResult> {
  return new RovingRun(context, cluster, campaign).run();
}

class RovingRun {
  readonly #context: RowContext;
  readonly #cluster: RovingCluster;
  readonly #campaign: RovingCampaign;
  readonly #history = new History();
  readonly #setAside = { setAside: 0, acknowledgedSetAside: 0 };

  constructor(context: RowContext, cluster: RovingCluster, campaign: RovingCampaign) {
    this.#context = context;
    this.#cluster = cluster;
    this.#campaign = campaign;
  }

  async run(): Promise<RowResult> {
    const { random, firstRound, rounds, onRound } = this.#context;
    const { ack, mayBeSetAside, mayBeAlone = false, beforeJudging, judge } = this.#campaign;
    const { deletes = 'own', unrecordedKeys = [], sessionReads, sureReads } = this.#campaign;
    const history = this.#history;
    let settled = await this.#cluster.settled();
    const check = new RovingCheck({ history, random, mayBeSetAside, unrecordedKeys }, settled.visibleLsn);
    const workload = new Workload({
      urls: this.#cluster.urls,
      ack,
      mayBeAlone,
      deletes,
      history,
      random,
      onAcknowledged: async (write) => {
        await sessionReads?.follow(write, history);
        await sureReads?.follow(write, this.#cluster.urls);
      },
    });

    for (let round = firstRound; round < firstRound + rounds; round += 1) {
      await this.#disturb({ round, settled, workload, history, load: workload.start(round) });
      settled = await this.#cluster.settled();
      beforeJudging?.(this.#cluster);
      const judged = await check.judgeRound(round, this.#cluster, settled);
      this.#setAside.setAside += judged.setAside;
      this.#setAside.acknowledgedSetAside += judged.acknowledgedSetAside;
      onRound({ round, ...countsOf(history.writesIn(round)) });
      const findings =
        judged.findings.length > 0
          ? judged.findings
          : [
              ...((await judge?.(round, judged, history)) ?? []),
              ...(sessionReads?.judge(history) ?? []),
              ...(sureReads?.endRound() ?? []),
            ];
      if (findings.length > 0) return this.#result(round - firstRound + 1, findings);
    }
    return this.#result(rounds, await check.finish(this.#cluster, settled));
  }

  async #disturb(round: RovingRound): Promise<void> {
    let struck: { readonly strikeMs: number } | void;
    try {
      struck = await this.#campaign.disturb(round);
      await this.#campaign.sureReads?.untilEnough();
    } finally {
      await round.load.stop();
    }
    if (struck !== undefined) requireLoad(this.#history, round.round, struck.strikeMs);
  }

  #result(rounds: number, findings: readonly Finding[]): RowResult {
    return {
      rounds,
      ...countsOf(this.#history.records),
      findings,
      notes: this.#campaign.notes(this.#setAside),
    };
  }
}
