/** Lists and compares keys in Redis and in the cluster. */
import type { ReadValue } from '../../../client/call-types.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { latin1Of } from '../../evaluator/stored/key-layout.ts';
import type { KeyMapping } from '../key-mapping.ts';
import type { KeyReader, RedisEntry } from '../key-reader.ts';
import { pagesOf } from '../name-pages.ts';
import type { RedisConnection } from '../redis-connection.ts';
import { type RedisScanOptions, scanNames } from '../redis-scan.ts';
import type { FollowTarget } from './follow-target.ts';
import { type KnownStreams, digestOf } from './known-streams.ts';

export interface BothSides {
  readonly redis: RedisConnection;
  readonly reader: KeyReader;
  readonly mapping: KeyMapping;
  readonly target: FollowTarget;
  readonly streams: KnownStreams;
  readonly clock: Clock;
}

/** Redis' clock may be this far ahead, so that a key expires there first. */
const CLOCK_SKEW_MS = 1_000;

/** Yields the selected names of Redis, and then those of the cluster. */
export async function* namesOnBothSides(
  { redis, target }: BothSides,
  options: Pick<RedisScanOptions, 'pattern'>,
): AsyncGenerator<readonly Bytes[], void> {
  yield* scanNames(redis, options);
  yield* target.names();
}

/**
 * Yields those of the keys whose copy differs from what Redis has now.
 * @throws RedisError, or the cluster's error.
 */
export async function* differingKeys(names: Iterable<Bytes>, sides: BothSides): AsyncGenerator<Bytes, void> {
  const { reader, mapping, target } = sides;
  for (const page of pagesOf(names)) {
    const storable = page.filter((name) => mapping.faultOf(name) === undefined);
    const unread = new Map(storable.map((name) => [mapping.storedKey(name), name]));
    const among = async function* (
      keys: readonly string[],
      entries: readonly RedisEntry[],
    ): AsyncGenerator<Bytes, void> {
      let index = 0;
      for await (const row of target.rows(keys)) {
        if (!isSame(entries[index], row, sides)) yield unread.get(keys[index]!)!;
        unread.delete(keys[index]!);
        index += 1;
      }
    };
    for await (const group of reader.read([page])) {
      // A root names its pages by their hashes, so it stands for them.
      const entries = group.filter(({ key }) => unread.has(key));
      yield* among(
        entries.map(({ key }) => key),
        entries,
      );
    }
    yield* among([...unread.keys()], []);
  }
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
    const copied = streams.entries.get(entry.stream.name);
    return (
      entry.stream.fingerprint === copied?.fingerprint && digestOf(latin1Of(row.value)) === copied.digest
    );
  }
  return entry.value === latin1Of(row.value);
}
