/**
 * Turns the entries of Redis into the lines that `/import` accepts.
 *
 * A node ends a request whose body is silent for `LIMITS.bodyIdleMs`. A scan for a rare pattern can find
 * nothing for much longer, so empty lines fill the pauses.
 */
import { unlessAborted } from '../../../base/async/unless-aborted.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { valueDocumentOf, valueOf } from '../../../protocol/value.ts';
import type { RedisEntry } from './redis-scan.ts';

const SILENCE_MS_MAX = LIMITS.bodyIdleMs / 4;

type Group = readonly RedisEntry[];

export class RedisLines {
  readonly #clock: Clock;
  /** The number of each empty line, counted from 1. */
  readonly #emptyLines: number[] = [];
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
    return lineCount - this.#emptyLines.filter((line) => line <= lineCount).length;
  }

  /** @param onGroup is called for each group that arrives, also for an empty one. */
  async *chunks(groups: AsyncIterator<Group, void>, onGroup: () => void): AsyncGenerator<Uint8Array, void> {
    let next = nextWithEntries(groups, onGroup);
    for (;;) {
      const result = await this.#unlessSilent(next);
      if (result === undefined) {
        this.#lineCount += 1;
        this.#emptyLines.push(this.#lineCount);
        yield Buffer.from('\n');
        continue;
      }
      if (result.done === true) return;
      this.#lineCount += result.value.length;
      yield Buffer.from(result.value.map(lineOf).join(''));
      next = nextWithEntries(groups, onGroup);
    }
  }

  /** Waits for `work`, but resolves to undefined after `SILENCE_MS_MAX`. */
  async #unlessSilent<Result>(work: Promise<Result>): Promise<Result | undefined> {
    const silence = new AbortController();
    const timer = this.#clock.setTimer(SILENCE_MS_MAX, () => silence.abort());
    try {
      return await unlessAborted(work, silence.signal);
    } finally {
      timer.cancel();
    }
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

function lineOf({ key, value, expiresAtMs }: RedisEntry): string {
  const content = valueDocumentOf(valueOf(value));
  const expires = expiresAtMs === undefined ? undefined : new Date(expiresAtMs).toISOString();
  return `${JSON.stringify({ key, ...content, expires })}\n`;
}
