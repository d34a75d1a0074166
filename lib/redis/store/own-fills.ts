/**
 * Remembers the keys that this gateway has filled, until it knows that reads show them. lib/write/fills/README.md has
 * the rules.
 */
import type { Clock } from '../../env/time/clock.ts';

/** Fills that one request confirms. */
interface Round {
  readonly keys: Set<string>;
  confirmation?: Promise<void>;
}

/** A confirmation costs a sync, so fills that nobody reads collect for this long. */
const ROUND_MS = 1_000;

export class OwnFills {
  readonly #clock: Clock;
  readonly #flush: (key: string) => Promise<unknown>;
  readonly #rounds = new Set<Round>();
  /** The round whose request has not left yet. */
  #open: Round | undefined;

  /** @param flush resolves when reads show all writes that the primary has queued. It may use this key. */
  constructor(clock: Clock, flush: (key: string) => Promise<unknown>) {
    this.#clock = clock;
    this.#flush = flush;
  }

  note(keys: readonly string[]): void {
    if (keys.length === 0) return;
    const round = (this.#open ??= this.#newRound());
    for (const key of keys) round.keys.add(key);
  }

  /** Returns undefined if a read need not wait. Without `keys`, it waits for all fills. */
  untilShown(keys?: readonly string[]): Promise<unknown> | undefined {
    if (this.#rounds.size === 0) return undefined;
    const due = [...this.#rounds].filter((round) => keys?.some((key) => round.keys.has(key)) ?? true);
    return due.length === 0 ? undefined : Promise.all(due.map((round) => this.#confirm(round)));
  }

  #newRound(): Round {
    const round = { keys: new Set<string>() };
    this.#rounds.add(round);
    this.#clock.setTimer(ROUND_MS, () => void this.#confirm(round));
    return round;
  }

  #confirm(round: Round): Promise<void> {
    if (round === this.#open) this.#open = undefined;
    const [key] = round.keys;
    // If no primary answers, the fills may be lost anyway, and reads go on without them.
    return (round.confirmation ??= Promise.allSettled([this.#flush(key!)]).then(() => {
      this.#rounds.delete(round);
    }));
  }
}
