import { type Disturbance, disturbances } from '../runner/disturbance.ts';
import { faultRow } from '../runner/fault-row.ts';
import { type Loss, PacketLoss } from '../faults/packet-loss.ts';

interface Plan {
  readonly name: string;
  readonly loss: Loss;
  /** Who loses its connections to the other one, which is not told. */
  readonly forgetful?: 'primary' | 'replica';
}

const PLANS: readonly Plan[] = [
  { name: 'blackhole', loss: 'both' },
  { name: 'half-open at the primary', loss: 'both', forgetful: 'replica' },
  { name: 'nothing reaches the primary', loss: 'incoming' },
  { name: 'half-open at the replica', loss: 'both', forgetful: 'primary' },
  { name: 'nothing leaves the primary', loss: 'outgoing' },
];
const LASTS_MS_MIN = 500;
const LASTS_MS_MORE_MAX = 2_500;
/** Longer than the ten seconds after which either side gives a silent peer up. */
const GIVEN_UP_MS = 11_500;
const GIVEN_UP_EVERY = 8;

/** The network says nothing at all. */
export const networkPackets = faultRow({
  name: 'network-packets',
  summary: 'packets between the nodes are lost, in one direction or both, until one side gives up or neither',
  requirements: ['root', 'ip', 'nft', 'ss'],
  rounds: { full: 200, release: 2 * PLANS.length, short: PLANS.length },
  judgesTime: true,
  fault: ({ random, workbench }) => {
    let network: PacketLoss;
    const lost = new Map(PLANS.map(({ name }) => [name, 0]));
    let givenUp = 0;
    return disturbances({
      makePlaces: async (ports) => {
        network = await PacketLoss.open(workbench, random);
        return network.placesOf(ports);
      },
      disturb: async (_cluster, round): Promise<Disturbance> => {
        const { name, loss, forgetful } = PLANS[(round - 1) % PLANS.length]!;
        const isLong = round % GIVEN_UP_EVERY === 1;
        if (isLong) givenUp += 1;
        network.begin(loss);
        if (forgetful !== undefined) network.forget(forgetful);
        return {
          struck: 'replica',
          lastsMs: isLong ? GIVEN_UP_MS : LASTS_MS_MIN + random.below(LASTS_MS_MORE_MAX),
          end: async () => {
            const packets = network.end();
            if (packets === 0) throw new Error(`round ${round}: no packet was lost`);
            lost.set(name, lost.get(name)! + packets);
          },
        };
      },
      notes: () => [
        `packets lost: ${[...lost].map(([name, packets]) => `${packets} (${name})`).join(', ')}; ` +
          `${givenUp} rounds lasted until the nodes gave each other up`,
      ],
    });
  },
});
