/**
 * Makes a mistake on ledgers that no other client writes, takes it back, and expects exactly the old members.
 *
 * Each story has keys of its own, and writes through one gateway. It repeats a call until that succeeds, and the
 * gateway lets no earlier attempt land after that. So faults delay a story, but do not change its outcome.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { changedCount } from '../../../../../lib/protocol/undo-document.ts';
import { type Lane, insist, insistOnUndo } from '../site/lane.ts';
import type { LedgerClient } from './ledger-client.ts';
import { type Ledger, NUMBERS, ledgersOf, textOf } from './ledger.ts';
import { type Query, positionAt, prefixOf, storedRows, undo } from './node-calls.ts';

export const EXACT_UNDO_DATABASE = 2;
const PAUSE_MS_MAX = 2_000;
/** The sweeper spares new pages for this long, so the other undos may go on meanwhile. */
const SPARED_MS = 8_000;
const SCOPES = ['prefix', 'until', 'key'] as const;

interface Story {
  readonly name: string;
  readonly scope: (typeof SCOPES)[number];
  /** If true, the mistake is a DEL, and the undo waits until the sweeper has removed the pages. */
  readonly isSwept: boolean;
}

export async function undoQuietLedgers(lane: Lane): Promise<void> {
  await Promise.all(
    [false, true].map((isSwept) => {
      const clients = lane.connect(EXACT_UNDO_DATABASE);
      let count = 0;
      return lane.repeat(PAUSE_MS_MAX, () => {
        const scope = SCOPES[count % SCOPES.length]!;
        count += 1;
        return play(lane, clients, { name: `${isSwept ? 'swept' : 'quick'}${count}:`, scope, isSwept });
      });
    }),
  );
}

async function play(
  lane: Lane,
  clients: readonly LedgerClient[],
  { name, scope, isSwept }: Story,
): Promise<void> {
  const { random, tally, nodeUrls } = lane;
  const writer = random.pick(clients);
  const prefix = prefixOf(EXACT_UNDO_DATABASE) + name;
  const ledgers = ledgersOf(name, 1);
  const toggle = (ledger: Ledger): Promise<true> =>
    insist(lane, `change ${ledger.key}`, () => writer.toggle(ledger, random.pick(NUMBERS)));
  const textsAt = (client: LedgerClient): Promise<string[]> =>
    Promise.all(
      ledgers.map((ledger) => insist(lane, `read ${ledger.key}`, () => client.read(ledger)).then(textOf)),
    );
  const position = (): Promise<string> =>
    insist(lane, 'get a position', () => positionAt(random.pick(nodeUrls)));

  await Promise.all(ledgers.map(toggle));
  const old = await textsAt(writer);
  const to = await position();

  await Promise.all(
    ledgers.map((ledger) =>
      isSwept || random.chance(0.3)
        ? insist(lane, `delete ${ledger.key}`, () => writer.send('DEL', ledger.key))
        : toggle(ledger),
    ),
  );
  await (isSwept ? untilSwept(lane, prefix) : lane.lull.untilOver());

  // An undo by key takes back only the chosen ledger, and one with `until` spares only that.
  const chosen = random.pick(ledgers);
  const range: Query = scope === 'key' ? { key: prefixOf(EXACT_UNDO_DATABASE) + chosen.key } : { prefix };
  const query: Query = { ...range, to, ...(scope === 'until' && { until: await position() }) };
  if (scope === 'until') await toggle(chosen);
  const latest = await textsAt(writer);
  const isUndone = (ledger: Ledger): boolean =>
    scope === 'prefix' || (ledger === chosen) === (scope === 'key');
  const expected = ledgers.map((ledger, index) => (isUndone(ledger) ? old : latest)[index]!);
  const { counts } = await insistOnUndo(lane, `undo ${prefix}`, () =>
    undo(random.pick(nodeUrls), query, tally),
  );

  for (const client of clients) {
    for (const [index, text] of (await textsAt(client)).entries()) {
      if (text === expected[index]) continue;
      const detail = `has ${text}, expected ${expected[index]} after the undo ${JSON.stringify({ query, counts })}`;
      return tally.report({ kind: 'stale', key: ledgers[index]!.key, detail });
    }
  }
  if (changedCount(counts) === 0) return;
  tally.count('exactUndos');
  if (isSwept) tally.count('sweptUndos');
}

async function untilSwept(lane: Lane, prefix: string): Promise<void> {
  const isSwept = async (): Promise<boolean> => {
    const rows = await storedRows(lane.random.pick(lane.nodeUrls), prefix, { read: 'step', values: 'false' });
    return rows?.length === 0;
  };
  await sleep(SPARED_MS, undefined, { signal: lane.closing });
  await lane.lull.during(() => insist(lane, `see the pages of ${prefix} swept`, isSwept));
}
