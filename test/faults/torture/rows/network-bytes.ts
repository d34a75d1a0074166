import { setTimeout as sleep } from 'node:timers/promises';

import { disturbances } from '../runner/disturbance.ts';
import { faultRow } from '../runner/fault-row.ts';
import { BitFlips, CutLater, Delay, EndlessBody, type LinkFault } from '../faults/link-fault.ts';
import { freePort } from '../../../support/free-port.ts';
import { NodeLink } from '../rig/node-link.ts';

const LASTS_MS_MIN = 500;
const LASTS_MS_MORE_MAX = 1_500;
/** Chance may need longer than that. */
const STRUCK_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 20;

/** What arrives is not what was sent. */
export const networkBytes = faultRow({
  name: 'network-bytes',
  summary:
    'the link between the nodes cuts after every number of bytes, flips bits, delays, ' +
    'sends bodies without end',
  requirements: [],
  rounds: { full: 200, release: 8, short: 0 },
  judgesTime: true,
  fault: ({ random }) => {
    let link: NodeLink | undefined;
    const cuts = new CutLater(0);
    const faults = {
      cuts,
      flips: new BitFlips(random),
      'bytes without end': new EndlessBody(),
      'delayed chunks': new Delay(random),
    } satisfies Record<string, LinkFault>;
    const inTurn = Object.entries(faults);

    return disturbances({
      makePlaces: async ({ primary }) => {
        link = await NodeLink.open(await freePort(), primary);
        return { primary: { advertiseUrl: link.url }, replica: {} };
      },
      close: async () => link?.close(),
      disturb: async (_cluster, round) => {
        const [name, fault] = inTurn[(round - 1) % inTurn.length]!;
        const before = fault.hits;
        link!.harm(fault);
        return {
          struck: 'replica',
          lastsMs: LASTS_MS_MIN + random.below(LASTS_MS_MORE_MAX),
          end: async () => {
            const deadlineMs = performance.now() + STRUCK_TIMEOUT_MS;
            while (fault.hits === before) {
              if (performance.now() > deadlineMs) {
                throw new Error(`round ${round}: the link was to bring about ${name}, and did not`);
              }
              await sleep(POLL_INTERVAL_MS);
            }
            link!.restore();
          },
        };
      },
      notes: () => [
        `${inTurn.map(([name, { hits }]) => `${hits} ${name}`).join(', ')}; ` +
          `connections were cut after 0 to ${cuts.nextBytes - 1} bytes`,
      ],
    });
  },
});
