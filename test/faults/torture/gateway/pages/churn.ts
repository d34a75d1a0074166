import type { Lane } from '../site/lane.ts';
import { type Ledger, NUMBERS } from './ledger.ts';

const PAUSE_MS_MAX = 500;
const MOVE_SHARE = 0.1;
const DELETION_SHARE = 0.03;
const COUNT_SHARE = 0.3;

/** Keeps changing and reading the same ledgers through both gateways. */
export async function churn(lane: Lane, database: number, ledgers: readonly Ledger[]): Promise<void> {
  const { random, tally } = lane;
  await Promise.all(
    lane.connect(database).map((client) =>
      lane.repeat(PAUSE_MS_MAX, async () => {
        const ledger = random.pick(ledgers);
        if (random.chance(MOVE_SHARE)) {
          const { key } = random.pick(
            ledgers.filter((other) => other !== ledger && other.type === ledger.type),
          );
          const isMoved = await (random.chance(0.5)
            ? client.send('RENAME', ledger.key, key)
            : client.send('COPY', ledger.key, key, 'REPLACE'));
          if (isMoved) tally.count('moves');
        } else if (random.chance(DELETION_SHARE)) {
          await client.send('DEL', ledger.key);
        } else {
          await client.toggle(ledger, random.pick(NUMBERS));
        }
        const other = random.pick(ledgers);
        await (random.chance(COUNT_SHARE) ? client.checkCount(other) : client.read(other));
      }),
    ),
  );
}
