/** A gateway from before pages renames, copies and deletes ledgers. It may be refused, but must not damage one. */
import { BUSY_LEDGERS, BUSY_UNDO_DATABASE } from '../pages/busy-undo.ts';
import type { Lane } from './lane.ts';

const PAUSE_MS_MAX = 1_500;
const ANY_REFUSAL = /^/;

export function moveByOldestGateway(lane: Lane): Promise<void> {
  const { random, tally } = lane;
  const client = lane.connect(BUSY_UNDO_DATABASE, [lane.gateways.oldest])[0]!;
  return lane.repeat(PAUSE_MS_MAX, async () => {
    const { key, type } = random.pick(BUSY_LEDGERS);
    const target = random.pick(BUSY_LEDGERS.filter((other) => other.key !== key && other.type === type)).key;
    const argv = random.pick<[string, ...string[]]>([
      ['RENAME', key, target],
      ['COPY', key, target, 'REPLACE'],
      ['EXPIRE', key, '86400'],
      ['DEL', key],
    ]);
    await client.callExpecting(ANY_REFUSAL, ...argv);
    tally.count('oldMoves');
  });
}
