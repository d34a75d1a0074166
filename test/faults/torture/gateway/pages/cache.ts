/** Fills a cache with entries, and with more ledgers than its bound allows. Only eviction removes a ledger. */
import { newEntries, useEntries } from '../site/entries.ts';
import type { Lane } from '../site/lane.ts';
import { type Ledger, NUMBERS, ledgersOf } from './ledger.ts';
import { prefixOf } from './node-calls.ts';

export const CACHE_DATABASE = 4;
/** The ledgers and their pages take about four times as much. */
export const EVICTION_BOUND = `${prefixOf(CACHE_DATABASE)}=64KiB,async`;
const LEDGERS = ledgersOf('', 25);
const LIFETIME_SECONDS = 86_400;
const PAUSE_MS_MAX = 500;

export async function useCache(lane: Lane): Promise<void> {
  await Promise.all([
    overfillCache(lane),
    useEntries(lane, CACHE_DATABASE, newEntries({ isEvictable: true })),
  ]);
}

async function overfillCache(lane: Lane): Promise<void> {
  const { random, tally } = lane;
  const written = new Set<Ledger>();
  await Promise.all(
    lane.connect(CACHE_DATABASE).map((client) =>
      lane.repeat(PAUSE_MS_MAX, async () => {
        const ledger = random.pick(LEDGERS);
        if (await client.toggle(ledger, random.pick(NUMBERS), LIFETIME_SECONDS)) written.add(ledger);
        const other = random.pick(LEDGERS);
        const wasWritten = written.has(other);
        const members = await client.read(other);
        if (wasWritten && members?.size === 0 && written.delete(other)) tally.count('evictions');
      }),
    ),
  );
}
