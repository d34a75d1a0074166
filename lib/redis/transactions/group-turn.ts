/**
 * Sends the conditional batches of one group, and holds the turn that a failed batch brings. The primary then keeps the
 * group's keys for its next batch. lib/write/turns/README.md has the rules.
 */
import { type GrantedTurn, turnIn } from '../../client/borrowing-client.ts';
import { type CallOptions, PreconditionFailed } from '../../client/index.ts';
import type { Clock } from '../../env/time/clock.ts';
import { isHead } from '../../evaluator/stored/page-refs.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import { turnLengthFor } from '../../protocol/turn-document.ts';
import type { Operation } from '../store/cluster.ts';
import type { Database } from '../store/database.ts';
import type { Claim } from '../store/key-claims.ts';

export interface TurnOptions {
  readonly clock: Clock;
  readonly database: Database;
  readonly call: CallOptions;
  /** If this is false, the group never asks for a turn. */
  readonly isWanted: boolean;
  readonly mayFill: () => boolean;
}

/** The pages of a large collection take about this long to fetch and to rewrite. */
const PAGES_MS = 50;

export class GroupTurn {
  readonly #options: TurnOptions;
  /** The claims that the group holds in this gateway, by their stored keys. */
  readonly #claims = new Map<string, Claim>();
  #granted: GrantedTurn | undefined;
  #attemptStartMs = 0;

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
  async send(operations: readonly Operation[], { items }: Rows): Promise<void> {
    const { clock, database, call, isWanted, mayFill } = this.#options;
    const hasPages = items.values().some((item) => isHead(item?.value ?? ''));
    const workedMs = clock.monotonicMs() - this.#attemptStartMs + (hasPages ? PAGES_MS : 0);
    const turn =
      isWanted && items.size > 0 ? { lengthMs: turnLengthFor(workedMs), id: this.#granted?.id } : undefined;
    this.#granted = undefined;
    try {
      await database.cluster.write(operations, call, { turn, mayFill: mayFill() });
    } catch (error) {
      if (error instanceof PreconditionFailed) this.#granted = turnIn(error);
      throw error;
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
    this.#granted = undefined;
    for (const { release } of new Set(this.#claims.values())) release();
    this.#claims.clear();
  }
}
