/**
 * Power cuts at the steps that happen seldom: a snapshot is installed, an epoch changes. In each round one
 * node of three loses its power right after one named call, and everything has to go on by itself once it is
 * back.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';

import { Tally } from '../checks/aftermath.ts';
import { type CallFault, CallInjection } from '../faults/call-fault.ts';
import { POWER_REQUIREMENTS, cutPower } from '../faults/power.ts';
import { endOfPromotion } from '../clients/promotion.ts';
import type { Row } from '../runner/row.ts';
import { type RovingRound, runRovingCampaign } from '../runner/roving-campaign.ts';
import { type Seat, RovingCluster } from '../rig/roving-cluster.ts';
import type { Workbench } from '../rig/workbench.ts';

interface Step extends Omit<CallFault, 'effect'> {
  /** Who loses its power: a replica that fetches a snapshot, or one of the two of a switchover. */
  readonly who: 'empty replica' | 'target' | 'old primary';
  /** In the data directory. */
  readonly file: string;
}

/** In turn. Those of a switchover are around the records that end and begin an epoch. */
const STEPS: readonly Step[] = [
  { who: 'empty replica', calls: 'rename', file: 'CURRENT.tmp', nth: 1 },
  { who: 'target', calls: 'rename', file: 'promises.json.tmp', nth: 1 },
  { who: 'old primary', calls: 'rename', file: 'node.json.tmp', nth: 1 },
  { who: 'empty replica', calls: 'sync', file: 'gen-000001/store.sqlite.part', nth: 1 },
  { who: 'target', calls: 'sync', file: 'node.json.tmp', nth: 1 },
  { who: 'old primary', calls: 'rename', file: 'promises.json.tmp', nth: 1 },
  { who: 'empty replica', calls: 'rename', file: 'gen-000001/store.sqlite.part', nth: 1 },
  { who: 'target', calls: 'sync', file: 'members.json.tmp', nth: 1 },
  { who: 'old primary', calls: 'sync', file: 'node.json.tmp', nth: 2 },
  { who: 'empty replica', calls: 'write', file: 'CURRENT.tmp', nth: 1 },
  { who: 'target', calls: 'rename', file: 'node.json.tmp', nth: 1 },
  { who: 'empty replica', calls: 'open', file: 'gen-000001/store.sqlite', nth: 1 },
  { who: 'target', calls: 'sync', file: 'promises.json.tmp', nth: 2 },
];
const ACKNOWLEDGED_MIN = 500;
const ACKNOWLEDGED_TIMEOUT_MS = 60_000;
const RETURNED_ACKNOWLEDGED = 100;
const STRUCK_TIMEOUT_MS = 30_000;
const PROMOTE_TIMEOUT_MS = 30_000;

export const powerCutSteps: Row = {
  name: 'power-cut-steps',
  summary: 'power cut of a node at a step of a snapshot install, or of a switchover, under load at ack=1',
  requirements: [...POWER_REQUIREMENTS, 'strace'],
  rounds: { full: 130, release: STEPS.length, short: 3 },
  run: async (context) => {
    const { workbench, random, nodeEnvironment } = context;
    // strace counts for each thread: with one for all files, the second call is the second.
    const cluster = await RovingCluster.start({
      workbench,
      nodeEnvironment: { ...nodeEnvironment, UV_THREADPOOL_SIZE: '1' },
      hasLinks: false,
      hasDisks: true,
    });
    const struck = new Tally();
    const promotions = new Tally();

    /** Resolves when it has lost its power right after `step`. */
    const cutAtStep = async (seat: Seat, injection: CallInjection): Promise<void> => {
      await injection.struck(STRUCK_TIMEOUT_MS);
      await injection.detach();
      await seat.process.freeze();
      await cutPower([seat.disk!]);
      await seat.process.kill();
    };
    const startAgain = async (seat: Seat): Promise<void> => {
      await seat.disk!.mountAgain();
      cluster.restart(seat);
      await seat.process.ready();
    };

    const duringInstall = async (step: Step, { settled }: RovingRound): Promise<void> => {
      // The first one is told to follow nobody: without data it would found a cluster.
      const seat = random.pick(settled.replicas.filter((replica) => replica !== cluster.seats[0]));
      await seat.process.stop();
      rmSync(seat.dataDirectory, { recursive: true });
      const { launcher, injection } = CallInjection.prepare(
        faultOf(step),
        [join(seat.dataDirectory, step.file)],
        workbench,
      );
      cluster.restart(seat, launcher);
      await cutAtStep(seat, injection);
      await startAgain(seat);
    };
    const duringSwitchover = async (step: Step, { settled }: RovingRound): Promise<void> => {
      const target = random.pick(settled.replicas);
      const seat = step.who === 'target' ? target : settled.primary;
      const injection = await attach(seat, step, workbench);
      const promotion = endOfPromotion(target.url, PROMOTE_TIMEOUT_MS);
      await cutAtStep(seat, injection);
      await startAgain(seat);
      promotions.add(await promotion);
    };

    return runRovingCampaign(context, cluster, {
      ack: 1,
      mayBeSetAside: false,
      disturb: async (round) => {
        const step = STEPS[(round.round - 1) % STEPS.length]!;
        const { load } = round;
        await load.acknowledged(ACKNOWLEDGED_MIN, ACKNOWLEDGED_TIMEOUT_MS);
        const strikeMs = performance.now();
        load.ease();
        await (step.who === 'empty replica' ? duringInstall : duringSwitchover)(step, round);
        struck.add(`${step.who}, ${step.calls} of ${step.file}`);
        // Nobody has to ask for anything again.
        await load.acknowledged(load.counts.ok + RETURNED_ACKNOWLEDGED, ACKNOWLEDGED_TIMEOUT_MS);
        return { strikeMs };
      },
      notes: ({ setAside }) => [
        `power cuts right after: ${struck.text}`,
        `the switchovers: ${promotions.text}`,
        `${setAside} writes were found in salvage files, none of them acknowledged`,
      ],
    });
  },
};

function attach({ process, dataDirectory }: Seat, step: Step, workbench: Workbench): Promise<CallInjection> {
  return CallInjection.attach(process.pid, faultOf(step), [join(dataDirectory, step.file)], workbench);
}

function faultOf({ calls, nth }: Step): CallFault {
  return { calls, nth, effect: 'stop' };
}
