/**
 * Lets the callers that compete for a key have it one after another. Each key has a queue, and a caller has its turn
 * while it is the first in the queues of all its keys. README.md in this folder has the rules.
 */
import { expectedError } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import { randomId } from '../../env/random.ts';
import type { Timer } from '../../env/time/clock.ts';

/** A caller's place in the queues of its keys. */
export interface Turn {
  readonly keys: Set<string>;
  /** This is set while the caller waits. */
  begin?: (() => void) | undefined;
  /** Ends the wait, or the turn that was kept for the caller. */
  timer?: Timer;
  /** The time of the first renewal, if there was one. */
  renewedMs?: number;
}

/** A client takes a node for silent after 2 s, so no batch waits as long. */
const WAIT_MS_MAX = 1_500;
/** Renewals keep a turn for at most this long. */
const RENEWED_MS_MAX = 30_000;
const TURNS_MAX = 4_096;

export class Turns {
  readonly #environment: Pick<Environment, 'clock' | 'random'>;
  readonly #queues = new Map<string, Turn[]>();
  /** The turns that wait for their callers' next batches, by their ids. */
  readonly #kept = new Map<string, Turn>();
  #count = 0;

  constructor(environment: Pick<Environment, 'clock' | 'random'>) {
    this.#environment = environment;
  }

  /** Returns the turn that was kept under this id, unless it has lapsed, or others are after a further key. */
  resume(id: string, keys: readonly string[]): Turn | undefined {
    const turn = this.#kept.get(id);
    if (turn === undefined) return undefined;
    this.#kept.delete(id);
    turn.timer!.cancel();
    const further = keys.filter((key) => !turn.keys.has(key));
    // A caller that waited for a further key while it holds others could wait in a circle.
    if (further.some((key) => this.#queues.has(key))) {
      this.end(turn);
      return undefined;
    }
    this.#enqueue(turn, further);
    return turn;
  }

  /** Returns true if a caller has or awaits the turn of this key. */
  isTaken(key: string): boolean {
    return this.#queues.has(key);
  }

  /**
   * Waits for all these keys at once. Resolves with undefined if the wait is too long, or too many callers wait.
   * @throws ShiplogError `overloaded` after too long a wait for a renewed turn, whose work the caller would spoil.
   */
  async take(keys: readonly string[]): Promise<Turn | undefined> {
    if (this.#count >= TURNS_MAX) return undefined;
    const turn: Turn = { keys: new Set() };
    this.#count += 1;
    this.#enqueue(turn, keys);
    if (this.#isFirst(turn)) return turn;
    return new Promise((resolve, reject) => {
      turn.begin = () => resolve(turn);
      turn.timer = this.#environment.clock.setTimer(WAIT_MS_MAX, () => {
        const isBehindLongWork = keys.some((key) => this.#queues.get(key)![0]!.renewedMs !== undefined);
        this.end(turn);
        if (!isBehindLongWork) return resolve(undefined);
        reject(expectedError('overloaded', 'nothing was written: a long transaction has the key; try again'));
      });
    });
  }

  /** Keeps a turn for its caller's next batch, but no longer than `lengthMs`. Returns the id for `resume`. */
  keep(turn: Turn, lengthMs: number): string {
    const id = randomId(this.#environment.random);
    this.#kept.set(id, turn);
    this.#endAfter(id, turn, lengthMs);
    return id;
  }

  /** Keeps a turn for `lengthMs` from now on, unless it has lapsed, or has been renewed for too long. */
  renew(id: string, lengthMs: number): void {
    const turn = this.#kept.get(id);
    const nowMs = this.#environment.clock.monotonicMs();
    if (turn === undefined || nowMs - (turn.renewedMs ??= nowMs) > RENEWED_MS_MAX) return;
    turn.timer!.cancel();
    this.#endAfter(id, turn, lengthMs);
  }

  /** Gives the keys to the next callers. Call it once for each turn that is not kept. */
  end(turn: Turn): void {
    this.#count -= 1;
    for (const key of turn.keys) {
      const queue = this.#queues.get(key)!;
      queue.splice(queue.indexOf(turn), 1);
      const [next] = queue;
      if (next === undefined) this.#queues.delete(key);
      else if (next.begin !== undefined && this.#isFirst(next)) {
        next.timer!.cancel();
        next.begin();
        next.begin = undefined;
      }
    }
  }

  #endAfter(id: string, turn: Turn, lengthMs: number): void {
    turn.timer = this.#environment.clock.setTimer(lengthMs, () => {
      this.#kept.delete(id);
      this.end(turn);
    });
  }

  #enqueue(turn: Turn, keys: readonly string[]): void {
    for (const key of keys) {
      if (turn.keys.has(key)) continue;
      turn.keys.add(key);
      const queue = this.#queues.get(key);
      if (queue === undefined) this.#queues.set(key, [turn]);
      else queue.push(turn);
    }
  }

  #isFirst(turn: Turn): boolean {
    return turn.keys.values().every((key) => this.#queues.get(key)![0] === turn);
  }
}
