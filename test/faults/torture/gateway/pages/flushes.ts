/** Empties a database while both gateways write its ledgers, with FLUSHDB and with a range delete in turn. */
import { HASH } from '../data-types.ts';
import { churn } from './churn.ts';
import { type Lane, insist } from '../site/lane.ts';
import { NUMBERS, ledgersOf, textOf } from './ledger.ts';
import { deleteRange, prefixOf } from './node-calls.ts';

export const FLUSHED_DATABASE = 3;
const PAUSE_MS_MAX = 2_000;

export async function flushBusyLedgers(lane: Lane): Promise<void> {
  const { random, tally, nodeUrls } = lane;
  const clients = lane.connect(FLUSHED_DATABASE);
  let count = 0;
  const flushing = lane.repeat(PAUSE_MS_MAX, async () => {
    count += 1;
    const event = count % 2 === 0 ? 'flushes' : 'rangeDeletes';
    // A busy ledger may be back at once. Nothing writes the witness again, so it shows what the flush has done.
    const witness = { key: `witness:${count}`, type: HASH };
    if (!(await random.pick(clients).toggle(witness, random.pick(NUMBERS)))) return;
    await insist(lane, 'empty a database', () =>
      event === 'flushes'
        ? random.pick(clients).send('FLUSHDB')
        : deleteRange(random.pick(nodeUrls), prefixOf(FLUSHED_DATABASE)),
    );
    const members = await insist(lane, `read ${witness.key}`, () => random.pick(clients).read(witness));
    if (members.size === 0) tally.count(event);
    else {
      tally.report({
        kind: 'stale',
        key: witness.key,
        detail: `has ${textOf(members)} after one of the ${event}`,
      });
    }
  });
  await Promise.all([flushing, churn(lane, FLUSHED_DATABASE, ledgersOf('', 2))]);
}
