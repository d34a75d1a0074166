/** The longest write, on the primary and through its replica, while many keys expire at the same moment. */
import { connect } from '../../../lib/client/index.ts';
import { pause } from '../../support/cluster.ts';
import { ms, table, whole } from '../markdown.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, atMost } from './row.ts';

/** Of `keys`. */
const EXPIRING = 10;
const BATCH_KEYS = 1_000;
/** Of `seconds`: time to write the keys, and as much to measure before their deadline. */
const LEAD = 8;

export const massExpiry: Row = { name: 'mass-expiry', run: measureMassExpiry };

async function measureMassExpiry(rig: Rig): Promise<RowReport> {
  const { keys, seconds, valueBytes } = rig.options;
  const primary = await rig.serve({ dataDirectory: rig.newPath('expiring'), core: null });
  const replica = await rig.serve({
    dataDirectory: rig.newPath('expiring-replica'),
    core: null,
    flags: ['--follow', primary.url],
  });
  const [db, count, value] = [connect(primary.url), EXPIRING * keys, 'v'.repeat(valueBytes)];
  const deadlineMs = Date.now() + 2 * LEAD * seconds * 1_000;
  const expires = new Date(deadlineMs).toISOString();
  for (let at = 0; at < count; at += BATCH_KEYS) {
    await db.batch(
      Array.from({ length: Math.min(BATCH_KEYS, count - at) }, (_, index) => ({
        set: `session/${at + index}`,
        value,
        expires,
      })),
    );
  }
  const longestUntil = (end: Promise<void>): Promise<number[]> =>
    Promise.all([primary, replica].map(({ url }) => longestWriteMs(url, end)));
  const leftMs = (): number => Math.max(0, deadlineMs - Date.now());
  await longestUntil(pause(leftMs() / 2));
  const before = await longestUntil(pause(leftMs()));
  const during = await longestUntil(untilExpired(primary.url, count));
  const places = ['on the primary', 'through the replica'];
  const findings = places.map((place, index) => {
    const moreMs = during[index]! - before[index]!;
    return {
      what: `the longest write ${place} while ${whole(count)} keys expire`,
      measured: `${whole(moreMs)} ms more`,
      atLeast: atMost([moreMs], 100, 'ms more'),
      aim: null,
    };
  });
  const method =
    'One client on each node writes without a pause. ' +
    `All keys were deleted ${whole((Date.now() - deadlineMs) / 1_000)} s after their deadline.`;
  return {
    findings,
    isSingleRun: true,
    text: [
      method,
      '',
      ...table(
        ['the longest write', 'before', 'meanwhile'],
        places.map((place, index) => [place, ms(before[index]!), ms(during[index]!)]),
      ),
    ].join('\n'),
  };
}

async function longestWriteMs(url: string, end: Promise<void>): Promise<number> {
  const db = connect(url);
  const state = { isOver: false, longestMs: 0 };
  const write = async (): Promise<void> => {
    while (!state.isOver) {
      const beganMs = performance.now();
      await db.set('probe', url);
      state.longestMs = Math.max(state.longestMs, performance.now() - beganMs);
    }
  };
  await Promise.all([write(), end.finally(() => (state.isOver = true))]);
  return state.longestMs;
}

async function untilExpired(url: string, count: number): Promise<void> {
  while (
    !(await (await fetch(`${url}/metrics`)).text()).includes(`\nshiplog_keys_expired_total ${count}\n`)
  ) {
    await pause(500);
  }
}
