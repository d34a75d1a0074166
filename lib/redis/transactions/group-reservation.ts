/**
 * Sends the conditional batches of one transaction group, and manages its key reservation. After a conflict,
 * the primary reserves the keys for the group's retry, so that competing writers can't starve it.
 * lib/write/reservations/README.md explains the protocol.
 */
import { type BatchTerms, type GrantedReservation, reservationIn } from '../../client/gateway-client.ts';
import { type CallOptions, PreconditionFailed } from '../../client/index.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import { isRoot } from '../../evaluator/stored/page-refs.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import { RESERVATION_MS_MAX, reservationLengthFor } from '../../protocol/reservation-document.ts';
import type { Operation } from '../store/cluster.ts';
import type { Database } from '../store/database.ts';
import type { Claim } from '../store/key-claims.ts';

export interface GroupReservationOptions {
  readonly clock: Clock;
  readonly database: Database;
  readonly call: CallOptions;
  /**
   * If true, the transactions ask the primary to reserve their keys after a conflict, so that other writers
   * can't starve the retry.
   */
  readonly isWanted: boolean;
  readonly terms: () => BatchTerms;
}

/**
 * A key is reserved for this much longer if it holds a large collection, because the retry needs about this
 * long to fetch and rewrite the collection's pages.
 */
const PAGES_MS = 50;
const HELD_KEYS_MAX = 256;
const RENEWAL_INTERVAL_MS = RESERVATION_MS_MAX / 4;

export class GroupReservation {
  readonly #options: GroupReservationOptions;
  /**
   * The gateway-local key locks that this group of transactions holds, by stored key. They make other groups
   * in the same gateway wait before writing these keys.
   */
  readonly #claims = new Map<string, Claim>();
  #granted: GrantedReservation | undefined;
  #attemptStartMs = 0;
  /**
   * The timer that keeps the key reservation on the primary from expiring during slow work. It runs only if
   * the gateway has asked for the longest allowed reservation, `RESERVATION_MS_MAX`.
   */
  #renewal: Timer | undefined;

  constructor(options: GroupReservationOptions) {
    this.#options = options;
  }

  get isHeld(): boolean {
    return this.#granted !== undefined;
  }

  /**
   * Marks the start of an attempt. After a conflict, the attempt's duration determines for how long the
   * primary should reserve the keys for the retry.
   */
  noteAttempt(): void {
    this.#attemptStartMs = this.#options.clock.monotonicMs();
  }

  /**
   * Locks these keys against other groups in this gateway. Returns a promise only if it has to wait for them.
   */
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

  /**
   * Sends a batch that is conditional on these rows.
   * @throws PreconditionFailed after a conflict. The primary may then have reserved the keys for a retry.
   */
  async send(operations: readonly Operation[], { items }: Rows, call?: CallOptions): Promise<void> {
    const { clock, isWanted } = this.#options;
    const hasPages = items.values().some((item) => isRoot(item?.value ?? ''));
    const workedMs = clock.monotonicMs() - this.#attemptStartMs + (hasPages ? PAGES_MS : 0);
    await this.#send(
      operations,
      isWanted && items.size > 0 ? reservationLengthFor(workedMs) : undefined,
      call,
    );
  }

  /**
   * Asks the primary to hold off other writers before a slow commit, whose work a conflict would waste. Of
   * the keys that the commands have read, it reserves those that are in `declaredKeys` or get a new value.
   * Returns false if one of them has changed since it was read.
   */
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
    // There is no request that just reserves keys: the primary reserves them only when a conditional write
    // fails, to protect its retry. So force a failure, by adding the opposite of the first condition.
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
   * Asks the primary to hold off other writers of the large collections among these rows. Such a collection
   * is stored as many pages. A gateway that has not cached them could otherwise retry forever, because other
   * writers would keep replacing pages while it is still fetching them.
   */
  async askForRoots(rows: Rows): Promise<void> {
    const { database, isWanted } = this.#options;
    const checks = [...rows.items].flatMap(([key, item]) =>
      item !== undefined && isRoot(item.value)
        ? { check: database.layout.storedKey(key), ifMatch: item.position }
        : [],
    );
    if (!isWanted || checks.length === 0) return;
    await this.send(checks, rows).catch((error: unknown) => {
      if (!(error instanceof PreconditionFailed)) throw error;
    });
  }

  /**
   * Releases the key reservation on the primary, and the key locks in this gateway. Without the release,
   * other gateways would wait until the reservation expires. Such delays can cascade: if their clients give
   * up meanwhile, the keys are next reserved for retries that never come, which delays still more writers.
   */
  giveBack(): void {
    if (this.#granted !== undefined) this.#options.database.cluster.releaseReservation(this.#granted);
    this.#forget();
    for (const { release } of new Set(this.#claims.values())) release();
    this.#claims.clear();
  }

  /**
   * Sends a batch. If `lengthMs` is given, it asks for a key reservation of that duration in case of a
   * conflict.
   */
  async #send(
    operations: readonly Operation[],
    lengthMs: number | undefined,
    call = this.#options.call,
  ): Promise<void> {
    const { database, terms } = this.#options;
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
