/**
 * Turns the entries of Redis into the lines that `/import` accepts.
 *
 * A node ends a request whose body brings less than 1 KiB within `LIMITS.bodyIdleMs`. A scan for a rare
 * pattern can find less for much longer. So a line of spaces, which the node skips, is sent at intervals.
 */
import { unlessAborted } from '../../base/async/unless-aborted.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import { isPageKey, pageKeyOf } from '../../protocol/pages.ts';
import { isBinary, valueOf } from '../../protocol/value.ts';
import { sendable } from '../evaluator/stored/key-layout.ts';
import type { RedisEntry } from './key-reader.ts';

const PADDING_INTERVAL_MS = LIMITS.bodyIdleMs / 4;
/** This line has 1 KiB. A node would not skip a much longer one. */
const PADDING_LINE = Buffer.from('\n'.padStart(1 * KIB));
const CHUNK_LENGTH = 256 * KIB;

/** Only an import that follows Redis deletes keys. */
export type RedisChange = RedisEntry | { readonly key: string; readonly value?: never };

type Group = readonly RedisChange[];

export class RedisLines {
  readonly #clock: Clock;
  /** The number of each line of padding or with a page, counted from 1. */
  readonly #otherLines: number[] = [];
  #lineCount = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The number of keys that were yielded so far. */
  get keyCount(): number {
    return this.keysIn(this.#lineCount);
  }

  /** Returns how many of the first `lineCount` lines hold a key. */
  keysIn(lineCount: number): number {
    return lineCount - (this.#otherLines.findLastIndex((line) => line <= lineCount) + 1);
  }

  /** @param onGroup is called for each group that arrives, also for an empty one. */
  async *chunks(groups: AsyncIterator<Group, void>, onGroup: () => void): AsyncGenerator<Uint8Array, void> {
    let next = nextWithEntries(groups, onGroup);
    let paddingDue = this.#afterInterval();
    for (;;) {
      const result = await unlessAborted(next, paddingDue);
      if (result === undefined) {
        this.#lineCount += 1;
        this.#otherLines.push(this.#lineCount);
        yield PADDING_LINE;
        paddingDue = this.#afterInterval();
        continue;
      }
      if (result.done === true) return;
      yield* this.#chunksOf(result.value);
      next = nextWithEntries(groups, onGroup);
    }
  }

  /** The pages of a collection follow its root, which the node holds back until it has stored them. */
  *#chunksOf(group: Group): Generator<Uint8Array, void> {
    let text = '';
    for (const entry of group) {
      this.#lineCount += 1;
      if (isPageKey(entry.key)) this.#otherLines.push(this.#lineCount);
      text += lineOf(entry);
      if (entry.value === undefined || entry.pages === undefined) continue;
      for (const [id, page] of entry.pages) {
        if (text.length >= CHUNK_LENGTH) {
          yield Buffer.from(text);
          text = '';
        }
        this.#lineCount += 1;
        this.#otherLines.push(this.#lineCount);
        text += lineOf({
          key: pageKeyOf(entry.key, id),
          value: page,
          expiresAtMs: undefined,
        });
      }
    }
    yield Buffer.from(text);
  }

  /** Returns a signal that aborts after `PADDING_INTERVAL_MS`. */
  #afterInterval(): AbortSignal {
    const interval = new AbortController();
    this.#clock.setTimer(PADDING_INTERVAL_MS, () => interval.abort());
    return interval.signal;
  }
}

async function nextWithEntries(
  groups: AsyncIterator<Group, void>,
  onGroup: () => void,
): Promise<IteratorResult<Group, void>> {
  for (;;) {
    const result = await groups.next();
    onGroup();
    if (result.done === true || result.value.length > 0) return result;
  }
}

function lineOf(change: RedisChange): string {
  if (change.value === undefined) return `${JSON.stringify({ del: change.key })}\n`;
  const { key, value, expiresAtMs } = change;
  const bytes = sendable(value);
  const stored = typeof bytes === 'string' ? bytes : valueOf(bytes);
  const content = isBinary(stored)
    ? `"base64":"${stored.toString('base64')}"`
    : `"value":${JSON.stringify(stored)}`;
  const expires = expiresAtMs === undefined ? '' : `,"expires":"${new Date(expiresAtMs).toISOString()}"`;
  return `{"key":${JSON.stringify(key)},${content}${expires}}\n`;
}
