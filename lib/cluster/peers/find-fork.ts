/**
 * Finds the point at which two logs begin to differ within one epoch, as after two primaries have run on
 * copies of one data directory.
 *
 * Epochs do not reveal that point, but the logs' running checksums (`chain`) match only up to it. This node
 * runs a binary search over its log, and sends each checksum to the other node for comparison.
 */
import type { LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';
import { type Transport, readBody } from '../../env/network/transport.ts';
import type { Wal } from '../../storage/wal/wal.ts';

const ANSWER_MS_MAX = 5_000;
/** Limits the memory for one pass through the log. */
const POINTS_MAX = 4_096;

/**
 * Returns the last LSN up to which this node's log equals that of the node at `url`. If that node has deleted
 * the part with the fork, returns the start of this log, as if they had nothing in common.
 */
export async function findFork(
  wal: Wal,
  url: string,
  env: { readonly transport: Transport; readonly clock: Clock },
): Promise<number> {
  if ((await ask(wal, wal.end, url, env)) === 'same') return wal.end.lsn;
  let same = wal.start;
  let otherLsn = wal.end.lsn;
  for (;;) {
    const points = await pointsBetween(wal, same.lsn, otherLsn);
    if (points.length === 0) break;
    let [low, high] = [-1, points.length];
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if ((await ask(wal, points[middle]!, url, env)) === 'other') high = middle;
      else low = middle;
    }
    same = points[low] ?? same;
    otherLsn = points[high]?.lsn ?? otherLsn;
  }
  return same.lsn > wal.start.lsn && (await ask(wal, same, url, env)) === 'same' ? same.lsn : wal.start.lsn;
}

/** Returns the ends of the batches between two LSNs, or an evenly spaced sample if there are too many. */
async function pointsBetween(wal: Wal, afterLsn: number, beforeLsn: number): Promise<readonly LogPoint[]> {
  let points: LogPoint[] = [];
  let stride = 1;
  let count = 0;
  for await (const { lastLsn: lsn, chain } of wal.readBatches(afterLsn)) {
    if (lsn >= beforeLsn) break;
    count += 1;
    if (count % stride !== 0) continue;
    points.push({ lsn, chain });
    if (points.length < POINTS_MAX) continue;
    points = points.filter((_, index) => index % 2 === 1);
    stride *= 2;
  }
  return points;
}

async function ask(
  wal: Wal,
  { lsn, chain }: LogPoint,
  url: string,
  { transport, clock }: { readonly transport: Transport; readonly clock: Clock },
): Promise<'same' | 'other' | 'gone'> {
  const epochId = wal.history.epochAt(lsn)?.id;
  const query = new URLSearchParams({
    after: String(lsn),
    chain: hex32(chain),
    ...(epochId !== undefined && { epoch: epochId }),
  });
  const deadline = deadlineAfter(
    clock,
    ANSWER_MS_MAX,
    () => new Error(`no answer within ${ANSWER_MS_MAX} ms`),
  );
  try {
    const { status, body } = await transport.request(url, {
      method: 'HEAD',
      target: `/wal?${query.toString()}`,
      headers: {},
      signal: deadline.signal,
    });
    await readBody(body, 0).catch(() => {});
    if (status === 200) return 'same';
    if (status === 409) return 'other';
    if (status === 410) return 'gone';
    throw new ShiplogError('no-primary', `${url} does not compare its log with this node's: HTTP ${status}`);
  } finally {
    deadline.cancel();
  }
}
