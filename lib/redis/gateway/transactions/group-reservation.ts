/**
 * Sends a transaction group's conditional writes. On a busy key, every retry could conflict, so after a
 * conflict the primary *reserves* the keys: other writers wait briefly while the group retries.
 * lib/write/locks/README.md explains the protocol.
 */
import {
  type BatchTerms,
  type Claim,
  type GrantedReservation,
  reservationIn,
} from '../../client/gateway-client.ts';
import { type CallOptions, PreconditionFailed, isShiplogError } from '../../../client/index.ts';
import type { Clock, Timer } from '../../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import { isRoot } from '../../evaluator/stored/page-refs.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import { RESERVATION_MS_MAX, reservationLengthFor } from '../../../protocol/reservation-document.ts';
import type { Operation } from '../store/cluster.ts';
import type { Database } from '../store/database.ts';

export interface GroupReservationOptions {
  readonly clock: Clock;
  readonly database: Database;
  readonly call: CallOptions;
  /** Whether the group may reserve keys. */
  readonly isWanted: () => boolean;
  readonly terms: () => BatchTerms;
}

/**
 * Added to an attempt's duration if it has a large collection, whose pages the retry must fetch and rewrite.
 */
const PAGES_MS = 50;
const HELD_KEYS_MAX = 256;
const RENEWAL_INTERVAL_MS = RESERVATION_MS_MAX / 4;

export class GroupReservation {
  readonly #options: GroupReservationOptions;
  /** This group's locks in `Cluster.claims`, by stored key. */
  readonly #claims = new Map<string, Claim>();
  #granted: GrantedReservation | undefined;
  #attemptStartMs = 0;
  /** Keeps renewing a reservation of the maximum length, because slow work may outlast it. */
  #renewal: Timer | undefined;

  constructor(options: GroupReservationOptions) {
    this.#options = options;
  }

  get isHeld(): boolean {
    return this.#granted !== undefined;
  }

  /** Starts timing an attempt. The slower it is, the longer the reservation for its retry. */
  noteAttempt(): void {
    this.#attemptStartMs = this.#options.clock.monotonicMs();
  }

  /** Locks the keys within this gateway. Returns a promise if it has to wait for another group. */
  claim(storedKeys: readonly string[]): Promise<unknown> | undefined {
    if (!this.#options.isWanted()) return undefined;
    const { claims } = this.#options.database.cluster;
    const further = (): string[] => storedKeys.filter((key) => !this.#claims.has(key));
    if (further().some((key) => claims.latestOf(key) !== undefined)) this.giveBack();
    const keys = further();
    const claim = claims.claim({ written: keys });
    for (const key of keys) this.#claims.set(key, claim);
    return claim.granted;
  }

  /** @throws PreconditionFailed after a conflict. The primary may then have reserved the keys. */
  async send(operations: readonly Operation[], { items }: Rows): Promise<void> {
    const { clock, isWanted } = this.#options;
    const hasPages = items.values().some((item) => isRoot(item?.value ?? ''));
    const workedMs = clock.monotonicMs() - this.#attemptStartMs + (hasPages ? PAGES_MS : 0);
    await this.#send(operations, isWanted() && items.size > 0 ? reservationLengthFor(workedMs) : undefined);
  }

  /**
   * Reserves keys ahead of slow work: those that the commands have read, and either name or set.
   * @returns false if one of them has already changed.
   */
  async hold(declaredKeys: readonly Bytes[], { items }: Rows, evaluation: Evaluation): Promise<boolean> {
    const { database, isWanted } = this.#options;
    const { reads, writes } = evaluation;
    const declared = new Set(declaredKeys);
    const isHeld = (key: Bytes): boolean =>
      items.has(key) && (declared.has(key) || writes.get(key) !== undefined);
    const keys = writes.size === 0 ? [] : [...reads.keys().filter(isHeld)];
    if (!isWanted() || keys.length === 0 || this.#renewal !== undefined) return true;
    const checks = keys.slice(0, HELD_KEYS_MAX).map((key): Operation => {
      const check = database.layout.storedKey(key);
      const item = items.get(key);
      return item === undefined ? { check, ifAbsent: true } : { check, ifMatch: item.position };
    });
    // The primary reserves keys only after a failed condition, so send one that must fail: the first key both
    // exists and does not.
    const check = database.layout.storedKey(keys[0]!);
    const contradiction =
      items.get(keys[0]!) === undefined ? { check, ifMatch: '*' } : { check, ifAbsent: true as const };
    try {
      await this.#send([...checks, contradiction], RESERVATION_MS_MAX);
      return true;
    } catch (error) {
      if (!(error instanceof PreconditionFailed)) throw error;
      return error.extra['operation'] === checks.length;
    }
  }

  /**
   * Reserves the large collections among these rows. Otherwise other writers could keep replacing their pages
   * faster than a gateway with a cold cache fetches them.
   */
  async askForRoots(rows: Rows): Promise<void> {
    const { database, isWanted } = this.#options;
    const checks = [...rows.items].flatMap(([key, item]) =>
      item !== undefined && isRoot(item.value)
        ? { check: database.layout.storedKey(key), ifMatch: item.position }
        : [],
    );
    if (!isWanted() || checks.length === 0) return;
    await this.send(checks, rows).catch((error: unknown) => {
      // A token that only reads may not reserve keys.
      if (!(error instanceof PreconditionFailed) && !isShiplogError(error, 'scope-required')) throw error;
    });
  }

  /** Releases the reservation and the local locks. Other writers might time out before it expired. */
  giveBack(): void {
    if (this.#granted !== undefined) this.#options.database.cluster.releaseReservation(this.#granted);
    this.#forget();
    for (const { release } of new Set(this.#claims.values())) release();
    this.#claims.clear();
  }

  /** With `lengthMs`, a conflict reserves the keys for that long. */
  async #send(operations: readonly Operation[], lengthMs: number | undefined): Promise<void> {
    const { database, call, terms } = this.#options;
    const keyReservation = lengthMs === undefined ? undefined : { lengthMs, id: this.#granted?.id };
    this.#forget();
    try {
      await database.cluster.write(operations, call, { ...terms(), keyReservation });
    } catch (error) {
      if (error instanceof PreconditionFailed) this.#granted = reservationIn(error);
      if (this.#granted !== undefined && lengthMs === RESERVATION_MS_MAX) this.#keepRenewing(this.#granted);
      throw error;
    }
  }

  #keepRenewing(granted: GrantedReservation): void {
    const { clock, database } = this.#options;
    this.#renewal = clock.setTimer(RENEWAL_INTERVAL_MS, () => {
      database.cluster.renewReservation(granted);
      this.#keepRenewing(granted);
    });
  }

  #forget(): void {
    this.#renewal?.cancel();
    this.#renewal = undefined;
    this.#granted = undefined;
  }
}
