/**
 * Rounds of losing the primary, on three nodes that live through all of them:
 *
 *   load → (cut off) → kill -9 of the primary → promote → the dead one comes back by itself → judge
 *
 * Writers write on meanwhile, through whichever node answers. In some rounds the primary is cut off from
 * the others for a moment before it dies, while clients still reach it: what it takes then, nobody else has.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { Tally } from '../checks/aftermath.ts';
import { type Promoted, promoteFurthest } from '../clients/promotion.ts';
import type { RowContext, RowResult } from './row.ts';
import { type RovingRound, runRovingCampaign } from './roving-campaign.ts';
import { RovingCluster } from '../rig/roving-cluster.ts';
import type { SureReads } from '../clients/sure-reads.ts';

const ACKNOWLEDGED_MIN = 500;
const ACKNOWLEDGED_MORE_MAX = 250;
const ACKNOWLEDGED_TIMEOUT_MS = 60_000;
const STRIKE_DELAY_MS_MAX = 20;
/** With nobody to confirm them, writes at ack=1 wait: the primary is left alone with them for so long. */
const ALONE_MS_MIN = 30;
const ALONE_MS_MORE_MAX = 100;
/** At ack=local it goes on answering: it dies after so many answers that nobody else knows of. */
const ALONE_ACKNOWLEDGED_MIN = 20;
const ALONE_ACKNOWLEDGED_MORE_MAX = 100;
/** Between the promotion and the return of the dead. */
const ABSENCE_MS_MAX = 300;
/** Of writes after the dead one is back: they have to succeed again. */
const RETURNED_ACKNOWLEDGED = 100;

export interface FailoverCampaign {
  readonly ack: 1 | 'local' | 'step';
  /** May writes that were acknowledged be left behind, as long as a salvage file has them? */
  readonly mayBeSetAside: boolean;
  /** In which rounds the primary is cut off before it dies. */
  readonly isCutOff: (round: number) => boolean;
  /** See `RovingCampaign`. */
  readonly sureReads?: SureReads;
  /** Something else to break, when all has come to rest and before it is judged. */
  readonly beforeJudging?: (cluster: RovingCluster) => void;
}

export async function runFailoverCampaign(
  context: RowContext,
  campaign: FailoverCampaign,
): Promise<RowResult> {
  const { workbench, nodeEnvironment } = context;
  const { ack, mayBeSetAside, isCutOff, sureReads, beforeJudging } = campaign;
  const cluster = await RovingCluster.start({ workbench, nodeEnvironment, hasLinks: true });
  const failovers = new Failovers(context, campaign, cluster);
  try {
    return await runRovingCampaign(context, cluster, {
      ack,
      mayBeSetAside,
      disturb: (round) => failovers.next(round),
      ...(sureReads && { sureReads }),
      ...(beforeJudging && { beforeJudging }),
      judge: (round, { setAside }) => {
        if (isCutOff(round) && setAside === 0) {
          throw new Error(`round ${round}: the primary was cut off before it died, and left nothing behind`);
        }
        return [];
      },
      notes: ({ setAside, acknowledgedSetAside }) => [
        `the primary was cut off before it died in ${failovers.cutOff} rounds; ` +
          `${setAside} writes were found in salvage files, ${acknowledgedSetAside} of them acknowledged`,
        `promotions that were refused before the one that was not: ${failovers.refusals.text || 'none'}`,
      ],
    });
  } finally {
    await cluster.closeLinks();
  }
}

class Failovers {
  readonly #context: RowContext;
  readonly #campaign: FailoverCampaign;
  readonly #cluster: RovingCluster;
  readonly refusals = new Tally();
  cutOff = 0;

  constructor(context: RowContext, campaign: FailoverCampaign, cluster: RovingCluster) {
    this.#context = context;
    this.#campaign = campaign;
    this.#cluster = cluster;
  }

  async next(round: RovingRound): Promise<{ readonly strikeMs: number }> {
    const { random, nodeEnvironment } = this.#context;
    const {
      load,
      settled: { primary, replicas },
    } = round;
    await load.acknowledged(ACKNOWLEDGED_MIN + random.below(ACKNOWLEDGED_MORE_MAX), ACKNOWLEDGED_TIMEOUT_MS);
    await sleep(random.uniform() * STRIKE_DELAY_MS_MAX);
    const strikeMs = performance.now();
    if (this.#campaign.isCutOff(round.round)) await this.#cutOffPrimary(round);
    await primary.process.kill();
    primary.link?.restore();
    this.#requireFailover(round.round, await promoteFurthest(random.pick(replicas).url, nodeEnvironment));
    load.ease();
    await sleep(random.uniform() * ABSENCE_MS_MAX);
    this.#cluster.restart(primary);
    await primary.process.ready();
    await load.acknowledged(load.counts.ok + RETURNED_ACKNOWLEDGED, ACKNOWLEDGED_TIMEOUT_MS);
    return { strikeMs };
  }

  async #cutOffPrimary({ round, load, workload, settled: { primary } }: RovingRound): Promise<void> {
    const { random } = this.#context;
    this.cutOff += 1;
    primary.link!.cut();
    // All writers may be waiting for answers to what the replicas have already. This write only the primary
    // has.
    await workload.writeThrough(primary.url, load, round);
    if (this.#campaign.ack === 1) return sleep(ALONE_MS_MIN + random.below(ALONE_MS_MORE_MAX));
    return load.acknowledged(
      load.counts.ok + ALONE_ACKNOWLEDGED_MIN + random.below(ALONE_ACKNOWLEDGED_MORE_MAX),
      ACKNOWLEDGED_TIMEOUT_MS,
    );
  }

  /** What was struck has to have been the primary, and another one has to have taken its place. */
  #requireFailover(round: number, { end, refusals, isForced }: Promoted): void {
    for (const { code, betterUrl } of refusals) {
      this.refusals.add(betterUrl === null ? code : `${code}, with a better node`);
    }
    if (isForced) this.refusals.add('out of step, so forced');
    if (!isForced && (end.kind !== 'failover' || end.lost !== null)) {
      throw new Error(
        `round ${round}: expected a failover that gives up nothing, got ${JSON.stringify(end)}`,
      );
    }
  }
}
