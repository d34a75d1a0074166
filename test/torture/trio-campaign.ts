/**
 * Rounds on three nodes, which live through all of them:
 *
 *   load → something breaks and is mended → all come to rest → judge
 *
 * and at the end everything once more, from every side.
 */
import type { Finding } from './history-check.ts';
import { History, type Outcome, type WriteRecord } from './history.ts';
import { RovingWorkload } from './roving-workload.ts';
import type { RowContext, RowResult } from './row.ts';
import { type JudgedRound, TrioCheck } from './trio-check.ts';
import type { SettledTrio, TortureTrio } from './trio.ts';
import type { Load } from './workload.ts';

const SUCCEEDED_SHARE_MIN = 0.8;

export interface TrioRound {
  readonly round: number;
  readonly settled: SettledTrio;
  readonly load: Load;
  readonly workload: RovingWorkload;
}

export interface TrioCampaign {
  /** What each write asks for. */
  readonly ack: '1' | 'local' | 'step';
  /** May writes that were acknowledged be left behind, as long as a salvage file has them? */
  readonly mayBeSetAside: boolean;
  /** See `RovingWorkloadOptions`. */
  readonly mayBeAlone?: boolean;
  /**
   * Breaks something while the load goes on, and mends it.
   * @returns when it struck, if the writes before that have to have succeeded.
   */
  readonly disturb: (round: TrioRound) => Promise<{ readonly strikeMs: number } | void>;
  /** After each put that was acknowledged; the writer waits for it. */
  readonly onAcknowledged?: (write: WriteRecord) => Promise<void>;
  /** Something else to break, when all has come to rest and before it is judged. */
  readonly beforeJudging?: (trio: TortureTrio) => void;
  /**
   * What else has to hold after a round without a finding.
   * @throws Error where the round proves nothing.
   */
  readonly judge?: (round: number, judged: JudgedRound, history: History) => readonly Finding[];
  readonly notes: (setAside: Pick<JudgedRound, 'setAside' | 'acknowledgedSetAside'>) => readonly string[];
}

export function runTrioCampaign(
  context: RowContext,
  trio: TortureTrio,
  campaign: TrioCampaign,
): Promise<RowResult> {
  return new TrioRun(context, trio, campaign).run();
}

class TrioRun {
  readonly #context: RowContext;
  readonly #trio: TortureTrio;
  readonly #campaign: TrioCampaign;
  readonly #history = new History(() => performance.now());
  readonly #setAside = { setAside: 0, acknowledgedSetAside: 0 };

  constructor(context: RowContext, trio: TortureTrio, campaign: TrioCampaign) {
    this.#context = context;
    this.#trio = trio;
    this.#campaign = campaign;
  }

  async run(): Promise<RowResult> {
    const { random, firstRound, rounds, onRound } = this.#context;
    const { ack, mayBeSetAside, mayBeAlone = false, onAcknowledged, beforeJudging, judge } = this.#campaign;
    const history = this.#history;
    let settled = await this.#trio.settled();
    const check = new TrioCheck({ history, random, mayBeSetAside }, settled.visibleLsn);
    const workload = new RovingWorkload({
      urls: this.#trio.urls,
      ack,
      mayBeAlone,
      history,
      random,
      ...(onAcknowledged && { onAcknowledged }),
    });

    for (let round = firstRound; round < firstRound + rounds; round += 1) {
      await this.#disturb({ round, settled, workload, load: workload.start(round) });
      settled = await this.#trio.settled();
      beforeJudging?.(this.#trio);
      const judged = await check.judgeRound(round, this.#trio, settled);
      this.#setAside.setAside += judged.setAside;
      this.#setAside.acknowledgedSetAside += judged.acknowledgedSetAside;
      onRound({ round, ...countsOf(history.records.filter((write) => write.round === round)) });
      const findings = judged.findings.length > 0 ? judged.findings : (judge?.(round, judged, history) ?? []);
      if (findings.length > 0) return this.#result(round - firstRound + 1, findings);
    }
    return this.#result(rounds, await check.finish(this.#trio, settled));
  }

  async #disturb(round: TrioRound): Promise<void> {
    let struck: { readonly strikeMs: number } | void;
    try {
      struck = await this.#campaign.disturb(round);
    } finally {
      await round.load.stop();
    }
    if (struck !== undefined) this.#requireLoad(round, struck.strikeMs);
  }

  /** A fault that strikes three nodes which are broken already proves nothing. */
  #requireLoad({ round, load }: TrioRound, strikeMs: number): void {
    const undisturbed = this.#history.records.filter(
      (write) => write.round === round && write.endMs < strikeMs,
    );
    const succeeded = undisturbed.filter(({ outcome }) => outcome === 'acknowledged' || outcome === 'absent');
    if (succeeded.length < undisturbed.length * SUCCEEDED_SHARE_MIN) {
      throw new Error(
        `round ${round}: ${succeeded.length} of ${undisturbed.length} writes succeeded before the ` +
          `fault, expected ${SUCCEEDED_SHARE_MIN * 100} %: ${JSON.stringify(load.counts)}`,
      );
    }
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

function countsOf(
  writes: readonly WriteRecord[],
): Readonly<Record<'acknowledged' | 'refused' | 'unknown', number>> {
  const count = (outcome: Outcome): number => writes.filter((write) => write.outcome === outcome).length;
  return { acknowledged: count('acknowledged'), refused: count('refused'), unknown: count('unknown') };
}
