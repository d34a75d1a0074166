/**
 * Promotions while everything else goes wrong, on three nodes that live through all rounds:
 *
 *   load → one or two faults → promote a node at random → the faults end → all come to rest → judge
 *
 * A promotion may be refused or come to no end meanwhile; afterwards there has to be a primary that takes
 * writes, and no write that a replica had confirmed may be missing.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import { Tally } from '../checks/aftermath.ts';
import { WallClocks } from './clock-jump.ts';
import { POWER_REQUIREMENTS } from '../faults/power.ts';
import { endOfPromotion } from '../clients/promotion.ts';
import type { Row, RowContext, RowResult } from '../runner/row.ts';
import { KIND_COUNTS, type RunningFault, SeatFaults } from '../faults/seat-faults.ts';
import { SureReads } from '../clients/sure-reads.ts';
import { type RovingRound, runRovingCampaign } from '../runner/roving-campaign.ts';
import { type Seat, RovingCluster } from '../rig/roving-cluster.ts';

const ACKNOWLEDGED_MIN = 700;
const ACKNOWLEDGED_TIMEOUT_MS = 60_000;
/** Afterwards, through whichever node is the primary then. */
const RETURNED_ACKNOWLEDGED = 100;
const SECOND_FAULT_SHARE = 0.4;
const HEAD_START_MS_MAX = 300;
const PROMOTE_TIMEOUT_MS = 10_000;
/** Every third one is refused under a fault, or more: in a few rounds it can be all of them by chance. */
const ROUNDS_PER_PROMOTION = 20;
const NODE_KIND_COUNT = KIND_COUNTS.breakNode + KIND_COUNTS.strikeNode;
/** Odd rounds begin with the next fault of a link, and even rounds with the next fault of a node. */
const ROUNDS_OF_ALL_FAULTS = 2 * Math.max(KIND_COUNTS.strikeLink, NODE_KIND_COUNT);

export const chaos: Row = {
  name: 'chaos',
  summary:
    'promotions at random while links, disks, clocks and clients misbehave, and nodes freeze, ' +
    'die and lose their power, at ack=1',
  requirements: [...POWER_REQUIREMENTS, 'strace'],
  rounds: { full: 300, release: ROUNDS_OF_ALL_FAULTS, short: 2 },
  run: (context) => runChaos(context, { ack: 1 }),
};

export const chaosAckStep: Row = {
  name: 'chaos-ack-step',
  summary: 'the same at ack=step, and each write that was answered is read from another node at once',
  requirements: chaos.requirements,
  rounds: { full: 100, release: ROUNDS_OF_ALL_FAULTS, short: 1 },
  run: (context) =>
    runChaos(
      { ...context, nodeEnvironment: { ...context.nodeEnvironment, SHIPLOG_ACK_DEFAULT: 'step' } },
      { ack: 'step', reads: new SureReads(context.random.fork()) },
    ),
};

async function runChaos(
  context: RowContext,
  { ack, reads }: { readonly ack: 1 | 'step'; readonly reads?: SureReads },
): Promise<RowResult> {
  const { workbench, random, nodeEnvironment } = context;
  const clocks = new WallClocks(workbench);
  const cluster = await RovingCluster.start({
    workbench,
    nodeEnvironment: clocks.within(nodeEnvironment),
    hasLinks: true,
    hasDisks: true,
  });
  const faults = new SeatFaults({ random, workbench, clocks, cluster });
  const chaos = new Chaos(random, cluster, faults);
  try {
    return await runRovingCampaign(context, cluster, {
      ack,
      mayBeSetAside: false,
      mayBeAlone: ack === 'step',
      disturb: (round) => chaos.disturb(round),
      ...(reads && { sureReads: reads }),
      judge: () => {
        chaos.requirePromotion();
        return [];
      },
      notes: ({ setAside }) => [
        `faults: ${faults.shown}`,
        `promotions under them: ${chaos.promotions.text}`,
        `${setAside} writes were found in salvage files, none of them acknowledged`,
      ],
    });
  } finally {
    await cluster.closeLinks();
  }
}

class Chaos {
  readonly #random: SeededRandom;
  readonly #seats: readonly Seat[];
  readonly #faults: SeatFaults;
  readonly promotions = new Tally();

  constructor(random: SeededRandom, { seats }: RovingCluster, faults: SeatFaults) {
    this.#random = random;
    this.#seats = seats;
    this.#faults = faults;
  }

  async disturb({ round, load, settled: { primary, replicas } }: RovingRound): Promise<void> {
    const random = this.#random;
    await load.acknowledged(ACKNOWLEDGED_MIN, ACKNOWLEDGED_TIMEOUT_MS);
    const running: RunningFault[] = [];
    const away = new Set<Seat>();
    const turn = Math.floor((round - 1) / 2);
    const beginsWithLink = round % 2 === 1;
    try {
      if (beginsWithLink) {
        running.push(this.#faults.strikeLink(primary, turn));
        // Once another node is the primary, nobody has to come by this link.
        await running[0]!.seen();
      }
      if (!beginsWithLink || random.chance(SECOND_FAULT_SHARE)) {
        const seat = random.pick(this.#seats);
        const kind = beginsWithLink ? random.below(NODE_KIND_COUNT) : turn % NODE_KIND_COUNT;
        const fault = await (kind < KIND_COUNTS.breakNode
          ? this.#faults.breakNode(seat, kind)
          : this.#faults.strikeNode(seat, kind - KIND_COUNTS.breakNode));
        running.push(fault);
        if (fault.isAway) away.add(seat);
      }
      await sleep(random.uniform() * HEAD_START_MS_MAX);
      this.promotions.add(
        await endOfPromotion(random.pick(replicas.filter((seat) => !away.has(seat))).url, PROMOTE_TIMEOUT_MS),
      );
      // In this order: what a replica has to write before its disk can fail it comes over the link.
      while (running.length > 0) {
        await running[0]!.seen();
        // Some faults take effect only under full load. The recovery from the last one does not need it.
        if (running.length === 1) load.ease();
        await running.shift()!.end();
      }
    } finally {
      for (const fault of running) await fault.end();
    }
    // Also where a promotion came to no end: nobody has to ask again.
    await load.acknowledged(load.counts.ok + RETURNED_ACKNOWLEDGED, ACKNOWLEDGED_TIMEOUT_MS);
  }

  /** @throws Error where faults and promotions never met. */
  requirePromotion(): void {
    if (this.promotions.total >= ROUNDS_PER_PROMOTION && this.promotions.countOf('promoted') === 0) {
      throw new Error(`no promotion came to its end under a fault: ${this.promotions.text}`);
    }
  }
}
