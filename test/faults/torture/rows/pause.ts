import { setTimeout as sleep } from 'node:timers/promises';

import { type Disturbance, disturbances } from '../runner/disturbance.ts';
import { faultRow } from '../runner/fault-row.ts';
import type { NodeProcess } from '../../../support/node-process.ts';

const LASTS_MS_MIN = 100;
const LASTS_MS_MORE_MAX = 2_000;
/** Longer than the ten seconds after which a silent peer is given up, and the second until somebody looks. */
const GIVEN_UP_MS = 11_500;
/**
 * The replica is frozen in odd rounds. Half a minute of every ten rounds, and none in CI, where
 * network-packets waits as long.
 */
const GIVEN_UP_EVERY = 5;
const STATUS_TIMEOUT_MS = 5_000;
const POLL_INTERVAL_MS = 20;

/** A virtual machine that is moved, a laptop that is closed. */
export const pause = faultRow({
  name: 'pause',
  summary:
    'SIGSTOP of the primary or the replica under load, SIGCONT, ' +
    'sometimes after the other one has given it up',
  requirements: [],
  rounds: { full: 100, release: 10, short: 0 },
  judgesTime: true,
  fault: ({ random }) => {
    let givenUp = 0;
    return disturbances({
      disturb: async (cluster, round): Promise<Disturbance> => {
        const struck = round % 2 === 1 ? 'replica' : 'primary';
        const isLong = round % GIVEN_UP_EVERY === 0;
        const other = struck === 'replica' ? cluster.primary : cluster.replica;
        await cluster[struck].freeze();
        return {
          struck,
          lastsMs: isLong ? GIVEN_UP_MS : LASTS_MS_MIN + random.below(LASTS_MS_MORE_MAX),
          end: async () => {
            if (isLong) {
              await hasGivenUp(other);
              givenUp += 1;
            }
            cluster[struck].thaw();
          },
        };
      },
      notes: () => [`the frozen one was given up by the other in ${givenUp} rounds`],
    });
  },
});

/** @throws Error while it believes that the other one is there. */
async function hasGivenUp(node: NodeProcess): Promise<void> {
  const deadlineMs = performance.now() + STATUS_TIMEOUT_MS;
  for (;;) {
    const { upstream, followers } = await node.status();
    if (upstream?.connected !== true && !followers.some(({ connected }) => connected)) return;
    if (performance.now() > deadlineMs) {
      throw new Error(`${node.url} has not given up a node that was frozen for ${GIVEN_UP_MS} ms`);
    }
    await sleep(POLL_INTERVAL_MS);
  }
}
