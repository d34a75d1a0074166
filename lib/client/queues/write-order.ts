/**
 * Makes the writes of a key take effect in the order of the program's calls, although requests travel on many
 * connections.
 *
 * A turn stands for one request, with its retries. It starts when the latest earlier turns of its keys are over, so
 * writes of different keys never wait for each other. A turn that gives up waiting is over only when those are.
 */
import { compareKeys } from '../../protocol/key-order.ts';
import type { KeysRange } from '../call-types.ts';
import { type Deadline, waitForWrite } from '../time/deadline.ts';

export interface Turn {
  /** A later turn has a higher number. */
  readonly number: number;
  keyCount: number;
  readonly ended: Promise<void>;
  readonly resolveEnded: () => void;
  /** This is undefined once the turn is over. */
  earlier: readonly Turn[] | undefined;
}

export interface OrderedKeys {
  readonly written: readonly string[];
  /** The write waits for earlier writes of these keys too, but does not delay later ones. */
  readonly checked?: readonly string[];
}

/** The keys of turns that are over are dropped in bulk, which costs less than deleting each. */
const STALE_KEYS_MIN = 10_000;

export class WriteOrder {
  readonly #latest = new Map<string, Turn>();
  /** The deletions of ranges, oldest first. */
  readonly #ranges = new Map<Turn, KeysRange>();
  #turnCount = 0;
  /** Counts the keys of the turns that are not over. */
  #keyCount = 0;

  /** Sends a request of its own in its turn. @throws ShiplogError `timeout` if the turn does not come in time. */
  run<Result>(
    { written, checked = [] }: OrderedKeys,
    deadline: Deadline,
    send: () => Promise<Result>,
  ): Promise<Result> {
    const earlier = [...new Set([...written, ...checked].flatMap((key) => this.latestOf(key) ?? []))];
    const turn = this.begin(earlier);
    for (const key of written) this.add(key, turn);
    const sending = earlier.length === 0 ? send() : waitForWrite(endOf(earlier), deadline).then(send);
    return sending.finally(() => this.end(turn));
  }

  /** Runs the deletion of a range in its turn. `work` has to wait for `earlierEnd`. Deletions may run side by side. */
  runOnRange<Result>(
    range: KeysRange,
    work: (earlierEnd: Promise<unknown>) => Promise<Result>,
  ): Promise<Result> {
    const earlier = new Set<Turn>();
    for (const [key, turn] of this.#latest) if (isIn(range, key)) earlier.add(turn);
    const turn = this.begin([...earlier, ...this.#ranges.keys()]);
    this.#ranges.set(turn, range);
    return work(endOf([...earlier])).finally(() => this.end(turn));
  }

  /** Returns the turn for which a new write of the key has to wait. */
  latestOf(key: string): Turn | undefined {
    let latest = this.#latest.get(key);
    if (latest?.earlier === undefined) latest = undefined;
    if (this.#ranges.size === 0) return latest;
    for (const [turn, range] of this.#ranges) {
      if (turn.number > (latest?.number ?? 0) && isIn(range, key)) latest = turn;
    }
    return latest;
  }

  begin(earlier: readonly Turn[]): Turn {
    this.#turnCount += 1;
    // The client also runs on Node.js 20, which lacks `Promise.withResolvers`.
    let resolveEnded!: () => void;
    const ended = new Promise<void>((resolve) => (resolveEnded = resolve));
    return { number: this.#turnCount, keyCount: 0, ended, resolveEnded, earlier };
  }

  /** The turn must be the key's latest, or follow it. */
  add(key: string, turn: Turn): void {
    this.#latest.set(key, turn);
    turn.keyCount += 1;
    this.#keyCount += 1;
  }

  /** Calling this again has no effect. */
  end(turn: Turn): void {
    if (turn.earlier === undefined) return;
    if (turn.earlier.some(({ earlier }) => earlier !== undefined)) {
      return void endOf(turn.earlier).then(() => this.end(turn));
    }
    turn.earlier = undefined;
    this.#keyCount -= turn.keyCount;
    if (this.#keyCount === 0) this.#latest.clear();
    else if (this.#latest.size > 2 * this.#keyCount + STALE_KEYS_MIN) {
      for (const [key, { earlier }] of this.#latest) if (earlier === undefined) this.#latest.delete(key);
    }
    this.#ranges.delete(turn);
    turn.resolveEnded();
  }
}

function endOf(turns: readonly Turn[]): Promise<unknown> {
  return Promise.all(turns.map(({ ended }) => ended));
}

function isIn({ prefix = '', from = '', before }: KeysRange, key: string): boolean {
  // A program without types may pass a number as a bound.
  const isBefore = (bound: string | number): boolean => compareKeys(key, String(bound)) < 0;
  return key.startsWith(prefix) && !isBefore(from) && (before === undefined || isBefore(before));
}
