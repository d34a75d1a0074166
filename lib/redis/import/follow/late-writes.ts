import type { ReadValue } from '../../../client/call-types.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { latin1Of } from '../../evaluator/stored/key-layout.ts';
import type { KeyMapping } from '../key-mapping.ts';
import type { KeyReader, RedisEntry } from '../key-reader.ts';
import { pagesOf } from '../redis-scan.ts';
import type { FollowTarget } from './follow-target.ts';
import type { KnownStreams } from './known-streams.ts';

export interface BothSides {
  readonly reader: KeyReader;
  readonly mapping: KeyMapping;
  readonly target: FollowTarget;
  readonly streams: KnownStreams;
  readonly clock: Clock;
}

/** Redis' clock may be this far ahead, so that a key expires there first. */
const CLOCK_SKEW_MS = 1_000;

/**
 * Returns the first of the keys whose copy differs from what Redis has now.
 * @throws RedisError, or the cluster's error.
 */
export async function firstDiffering(names: readonly Bytes[], sides: BothSides): Promise<Bytes | undefined> {
  const { mapping, target } = sides;
  const reader = sides.reader.with({ onNotice: () => {} });
  for (const page of pagesOf(names.filter((name) => mapping.faultOf(name) === undefined))) {
    const unread = new Map(page.map((name) => [mapping.storedKey(name), name]));
    const firstAmong = async (
      keys: readonly string[],
      entries: readonly RedisEntry[],
    ): Promise<Bytes | undefined> => {
      let index = 0;
      for await (const row of target.rows(keys)) {
        if (!isSame(entries[index], row, sides)) return unread.get(keys[index]!);
        unread.delete(keys[index]!);
        index += 1;
      }
      return undefined;
    };
    for await (const group of reader.read([page])) {
      // A root names its pages by their hashes, so it stands for them.
      const entries = group.filter(({ key }) => unread.has(key));
      const differing = await firstAmong(
        entries.map(({ key }) => key),
        entries,
      );
      if (differing !== undefined) return differing;
    }
    const deleted = await firstAmong([...unread.keys()], []);
    if (deleted !== undefined) return deleted;
  }
  return undefined;
}

function isSame(
  entry: RedisEntry | undefined,
  row: ReadValue<Uint8Array> | undefined,
  { reader, streams, clock }: BothSides,
): boolean {
  const [redisMs, rowMs] = [
    entry?.expiresAtMs ?? Infinity,
    row?.expires === undefined ? Infinity : Date.parse(row.expires),
  ];
  if (entry === undefined && row === undefined) return true;
  if (entry === undefined || row === undefined) {
    return Math.min(redisMs, rowMs) <= clock.wallMs() + CLOCK_SKEW_MS;
  }
  if (redisMs !== rowMs && Math.abs(redisMs - rowMs) > reader.deadlineToleranceMs) return false;
  // The stored form of consumer groups has times, which differ a little in each read.
  if (entry.stream !== undefined) {
    return entry.stream.fingerprint === streams.entries.get(entry.stream.name)?.fingerprint;
  }
  return entry.value === latin1Of(row.value);
}
