/** Takes ledgers back while both gateways change them. Any outcome is right that leaves each ledger whole. */
import { changedCount } from '../../../../../lib/protocol/undo-document.ts';
import { churn } from './churn.ts';
import type { Lane } from '../site/lane.ts';
import { ledgersOf } from './ledger.ts';
import { type Query, positionAt, prefixOf, undo } from './node-calls.ts';

export const BUSY_UNDO_DATABASE = 1;
export const BUSY_LEDGERS = ledgersOf('', 4);
const PAUSE_MS_MAX = 1_500;
/** An undo goes back over at most this many earlier ones. That is often further than the sweeper spares pages. */
const DEPTH_MAX = 12;

export async function undoBusyLedgers(lane: Lane): Promise<void> {
  const { random, tally, nodeUrls } = lane;
  const prefix = prefixOf(BUSY_UNDO_DATABASE);
  let positions: readonly string[] = [];
  let turn = 0;
  const undoing = lane.repeat(PAUSE_MS_MAX, async () => {
    await lane.lull.untilOver();
    const url = random.pick(nodeUrls);
    const now = await positionAt(url);
    if (now === undefined) return;
    const earlier = positions;
    positions = [...earlier, now].slice(-DEPTH_MAX);
    if (earlier.length === 0) return;
    const ranges: Query[] = [
      { prefix },
      { prefix, until: now },
      { key: prefix + random.pick(BUSY_LEDGERS).key },
    ];
    const done = await undo(url, { ...ranges[turn++ % ranges.length], to: random.pick(earlier) }, tally);
    if (done !== undefined && changedCount(done.counts) > 0) tally.count('busyUndos');
  });
  await Promise.all([undoing, churn(lane, BUSY_UNDO_DATABASE, BUSY_LEDGERS)]);
}
