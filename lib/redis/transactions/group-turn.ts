/**
 * Sends the conditional batches of one group, and holds the turn that a failed batch brings. The primary then keeps the
 * group's keys for its next batch. lib/write/turns/README.md has the rules.
 */
import { type BatchTerms, type GrantedTurn, turnIn } from '../../client/borrowing-client.ts';
import { type CallOptions, PreconditionFailed } from '../../client/index.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import { isHead } from '../../evaluator/stored/page-refs.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import { TURN_MS_MAX, turnLengthFor } from '../../protocol/turn-document.ts';
import type { Operation } from '../store/cluster.ts';
import type { Database } from '../store/database.ts';
import type { Claim } from '../store/key-claims.ts';

export interface TurnOptions {
  readonly clock: Clock;
  readonly database: Database;
  readonly call: CallOptions;
  /** If this is false, the group never asks for a turn. */
  readonly isWanted: boolean;
  readonly terms: () => BatchTerms;
}

/** The pages of a large collection take about this long to fetch and to rewrite. */
const PAGES_MS = 50;
const HELD_KEYS_MAX = 256;
const RENEWAL_INTERVAL_MS = TURN_MS_MAX / 4;

export class GroupTurn {
  readonly #options: TurnOptions;
  /** The claims that the group holds in this gateway, by their stored keys. */
  readonly #claims = new Map<string, Claim>();
  #granted: GrantedTurn | undefined;
  #attemptStartMs = 0;
  /** This is set while the group holds a turn of the greatest length, which it renews. */
  #renewal: Timer | undefined;

  constructor(options: TurnOptions) {
    this.#options = options;
  }

  get isHeld(): boolean {
    return this.#granted !== undefined;
  }

  /** The group asks for a turn that is long enough for the work since this call. */
  noteAttempt(): void {
    this.#attemptStartMs = this.#options.clock.monotonicMs();
  }

  /** Returns undefined unless the group has to wait for another group of this gateway that writes one of these keys. */
  claim(writtenKeys: readonly string[]): Promise<unknown> | undefined {
    if (!this.#options.isWanted) return undefined;
    const { claims } = this.#options.database.cluster;
    const further = (): string[] => writtenKeys.filter((key) => !this.#claims.has(key));
    if (claims.hasAny(further())) this.giveBack();
    const keys = further();
    const claim = claims.claim(keys);
    for (const key of keys) this.#claims.set(key, claim);
    return claim.granted;
  }

  /** Sends a batch with conditions on these rows. @throws PreconditionFailed, and the group may then hold the turn. */
  async send(operations: readonly Operation[], { items }: Rows, call?: CallOptions): Promise<void> {
    const { clock, isWanted } = this.#options;
    const hasPages = items.values().some((item) => isHead(item?.value ?? ''));
    const workedMs = clock.monotonicMs() - this.#attemptStartMs + (hasPages ? PAGES_MS : 0);
    await this.#send(operations, isWanted && items.size > 0 ? turnLengthFor(workedMs) : undefined, call);
  }

  /** Takes the turn of the declared and the stored keys ahead of long work. Returns false if one of their rows has changed. */
  async hold(declaredKeys: readonly Bytes[], { items }: Rows, evaluation: Evaluation): Promise<boolean> {
    const { database, isWanted } = this.#options;
    const { reads, writes } = evaluation;
    const declared = new Set(declaredKeys);
    const isHeld = (key: Bytes): boolean =>
      items.has(key) && (declared.has(key) || writes.get(key) !== undefined);
    const keys = writes.size === 0 ? [] : [...reads.keys().filter(isHeld)];
    if (!isWanted || keys.length === 0 || this.#renewal !== undefined) return true;
    const checks = keys.slice(0, HELD_KEYS_MAX).map((key): Operation => {
      const check = database.layout.storedKey(key);
      const item = items.get(key);
      return item === undefined ? { check, ifAbsent: true } : { check, ifMatch: item.position };
    });
    // Only a batch that fails brings a turn, so its last check contradicts its first.
    const check = database.layout.storedKey(keys[0]!);
    const contradiction =
      items.get(keys[0]!) === undefined ? { check, ifMatch: '*' } : { check, ifAbsent: true as const };
    try {
      await this.#send([...checks, contradiction], TURN_MS_MAX);
      return true;
    } catch (error) {
      if (!(error instanceof PreconditionFailed)) throw error;
      return error.extra['operation'] === checks.length;
    }
  }

  /** Without a turn, a gateway that lacks the pages of these rows could lose each race before it has a batch to send. */
  async askForHeads(rows: Rows): Promise<void> {
    const { database, isWanted } = this.#options;
    const checks = [...rows.items].flatMap(([key, item]) =>
      item !== undefined && isHead(item.value)
        ? { check: database.layout.storedKey(key), ifMatch: item.position }
        : [],
    );
    if (!isWanted || checks.length === 0) return;
    await this.send(checks, rows).catch((error: unknown) => {
      if (!(error instanceof PreconditionFailed)) throw error;
    });
  }

  /** Other gateways would wait until an unused turn lapses. Impatient clients would then cause more such turns. */
  giveBack(): void {
    if (this.#granted !== undefined) this.#options.database.cluster.giveTurnBack(this.#granted);
    this.#forget();
    for (const { release } of new Set(this.#claims.values())) release();
    this.#claims.clear();
  }

  /** Asks for a turn of this length, if there is one. */
  async #send(
    operations: readonly Operation[],
    lengthMs: number | undefined,
    call = this.#options.call,
  ): Promise<void> {
    const { database, terms } = this.#options;
    const turn = lengthMs === undefined ? undefined : { lengthMs, id: this.#granted?.id };
    this.#forget();
    try {
      await database.cluster.write(operations, call, { ...terms(), turn });
    } catch (error) {
      if (error instanceof PreconditionFailed) this.#granted = turnIn(error);
      if (this.#granted !== undefined && lengthMs === TURN_MS_MAX) this.#keepRenewing(this.#granted);
      throw error;
    }
  }

  #keepRenewing(granted: GrantedTurn): void {
    const { clock, database } = this.#options;
    this.#renewal = clock.setTimer(RENEWAL_INTERVAL_MS, () => {
      database.cluster.renewTurn(granted);
      this.#keepRenewing(granted);
    });
  }

  #forget(): void {
    this.#renewal?.cancel();
    this.#renewal = undefined;
    this.#granted = undefined;
  }
}
