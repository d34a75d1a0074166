import { setTimeout as sleep } from 'node:timers/promises';

import { type ExpectedEnd, Tally, startOf } from '../checks/aftermath.ts';
import { EARLY_FULL_DISKS } from '../early/early-disk-errors.ts';
import { withEarlyRounds } from '../early/early-rows.ts';
import { faultRow } from '../runner/fault-row.ts';
import { LOOP_DISK_REQUIREMENTS } from '../rig/loop-disk.ts';
import type { NodeProcess } from '../../../support/node-process.ts';

/**
 * What is left when the disk fills up: from nothing to a few megabytes, each step of a write may be the one
 * that lacks space.
 */
const HEADROOM_BITS_MAX = 22;
const FULL_TIMEOUT_MS = 30_000;
const REFUSED_MIN = 20;
const STAYS_FULL_MS_MAX = 1_500;
const ACKNOWLEDGED_AFTERWARDS = 200;
const POLL_INTERVAL_MS = 10;

/** In turn: does the node that finds its disk full see room again, or is it killed before that? */
const TURNS = [
  { struck: 'primary', isKilled: false },
  { struck: 'primary', isKilled: true },
  { struck: 'replica', isKilled: false },
  { struck: 'replica', isKilled: true },
] as const;

/** In the log of a node. */
export const NO_SPACE = /no (disk )?space|only \d+ are free/;
/** On a full disk, a start may do without what does not fit, or say that it can't. */
const ENDS: ExpectedEnd = { exitCodes: [74], reason: NO_SPACE };

export const diskFull = withEarlyRounds(
  EARLY_FULL_DISKS,
  faultRow({
    name: 'disk-full',
    summary:
      'the disk of the primary or the replica fills up under load, at any point; it is killed then, ' +
      'or goes on when there is room',
    requirements: LOOP_DISK_REQUIREMENTS,
    rounds: { full: 62, release: 10, short: 0 },
    fileSystem: 'ext4',
    fault: ({ random, disks }) => {
      const starts = new Tally();
      let refused = 0;
      let turn: (typeof TURNS)[number] = TURNS[0];

      return {
        writersGoOn: true,
        strike: async (cluster, round, load) => {
          turn = TURNS[(round - 1) % TURNS.length]!;
          const node = cluster[turn.struck];
          const saidBefore = node.stderr.length;
          await disks![turn.struck].fill(random.below(2 ** random.below(HEADROOM_BITS_MAX)));
          if (turn.struck === 'primary') {
            await until(() => load.answered(507) >= REFUSED_MIN, `${REFUSED_MIN} answers 507`);
          } else {
            await until(() => NO_SPACE.test(node.stderr.slice(saidBefore)), 'the replica to say so');
          }
          await sleep(random.uniform() * STAYS_FULL_MS_MAX);
          refused += load.answered(507);
          if (turn.isKilled) await node.kill();
          return turn.struck;
        },
        repair: async (cluster, load) => {
          const disk = disks![turn.struck];
          const spawn = (): NodeProcess =>
            turn.struck === 'primary' ? cluster.spawnPrimary() : cluster.spawnReplica();
          if (turn.isKilled) starts.add(await startOf(spawn(), ENDS));
          disk.makeRoom();
          if (!cluster[turn.struck].isRunning) await spawn().ready();
          await load.acknowledged(load.counts.ok + ACKNOWLEDGED_AFTERWARDS, FULL_TIMEOUT_MS);
        },
        notes: () => [`${refused} writes were answered 507`, `starts on a full disk: ${starts.text}`],
      };
    },
  }),
);

async function until(condition: () => boolean, expected: string): Promise<void> {
  const deadlineMs = performance.now() + FULL_TIMEOUT_MS;
  while (!condition()) {
    if (performance.now() > deadlineMs) {
      throw new Error(`on a full disk, expected ${expected} within ${FULL_TIMEOUT_MS} ms`);
    }
    await sleep(POLL_INTERVAL_MS);
  }
}
