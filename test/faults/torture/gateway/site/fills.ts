/** Creates entries under a bound that never evicts, and counts in the end how many of these fills the faults have lost. */
import { prefixOf } from '../pages/node-calls.ts';
import type { Lane } from './lane.ts';

const FILLED_DATABASE = 7;
export const FILLED_BOUND = `${prefixOf(FILLED_DATABASE)}=512MiB,async`;
const PAUSE_MS_MAX = 40;
const READ_KEYS = 500;
/** A fault may only lose the fills of its last moments. */
const LOST_SHARE_MAX = 0.05;

export async function countLostFills(lane: Lane): Promise<void> {
  const { tally } = lane;
  const client = lane.connect(FILLED_DATABASE)[0]!;
  const keys: string[] = [];
  let count = 0;
  await lane.repeat(PAUSE_MS_MAX, async () => {
    const key = `fill:${(count += 1)}`;
    if (await client.send('SET', key, key, 'EX', '86400')) keys.push(key);
  });
  let lostCount = 0;
  for (let start = 0; start < keys.length; start += READ_KEYS) {
    const part = keys.slice(start, start + READ_KEYS);
    const values = (await client.call('MGET', ...part)) as (string | null)[] | undefined;
    if (values === undefined) throw new Error('could not read the fills back');
    for (const [index, key] of part.entries()) {
      if (values[index] === null) lostCount += 1;
      else if (values[index] !== key) client.report({ kind: 'phantom', key, detail: `is ${values[index]}` });
    }
  }
  const note = `${lostCount} of ${keys.length} acknowledged fills were lost`;
  if (lostCount > LOST_SHARE_MAX * keys.length) client.report({ kind: 'lost', key: 'fill:', detail: note });
  tally.notes.push(note);
}
