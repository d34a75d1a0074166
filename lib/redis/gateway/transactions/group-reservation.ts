/**
 * Sends the writes of a group of transactions to the primary, which rejects them if a key has changed since
 * the group read it. On a busy key, every retry could fail in that way. So the group asks the primary to
 * *reserve* its keys after a conflict: competing writers then wait briefly while the group retries.
 * lib/write/reservations/README.md explains the protocol.
 */
import { type BatchTerms, type GrantedReservation, reservationIn } from '../../client/gateway-client.ts';
import { type CallOptions, PreconditionFailed } from '../../../client/index.ts';
import type { Clock, Timer } from '../../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import { isRoot } from '../../evaluator/stored/page-refs.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import { RESERVATION_MS_MAX, reservationLengthFor } from '../../../protocol/reservation-document.ts';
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
   * The primary reserves keys for at most `RESERVATION_MS_MAX`, but slow work, such as a huge script, can
   * take longer. So if the gateway has asked for that maximum, this timer keeps renewing the reservation.
   */
  #renewal: Timer | undefined;

  constructor(options: GroupReservationOptions) {
    this.#options = options;
  }

  get isHeld(): boolean {
    return this.#granted !== undefined;
  }

  /**
   * Starts timing an attempt to run the transactions. If the attempt conflicts with another write, the
   * primary reserves the keys for the retry. The slower the attempt was, the longer the reservation that the
   * gateway asks for.
   */
  noteAttempt(): void {
    this.#attemptStartMs = this.#options.clock.monotonicMs();
  }

  /**
   * Takes a lock on these keys within the gateway, so that only one group of transactions at a time can
   * reserve them on the primary. If another group holds the lock, returns a promise that resolves when this
   * group gets it. Otherwise returns undefined.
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
   * Sends a transaction's writes to the primary. `items` holds the keys and values that the transaction read.
   * @throws PreconditionFailed if another client has changed one of those keys. To help a retry succeed, the
   *   primary may then make competing writers wait for a short time.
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
   * Asks the primary to reserve a slow transaction's keys, so that other writers wait instead of forcing the
   * transaction to start over. Of the keys that the commands have read, it reserves:
   * - Those that the commands name in their arguments (`declaredKeys`).
   * - Those that get a new value.
   * @returns false if one of these keys has already changed since it was read.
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
    // The primary reserves keys only after a conditional write has failed, so that its retry can succeed. To
    // get a reservation now, send a write that must fail: it requires the first key both to exist and not to
    // exist.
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
   * Lets other transactions write the keys again: releases the reservation on the primary, and the locks in
   * this gateway. The reservation would also expire by itself, but the clients that wait for it on other
   * gateways might time out first.
   */
  giveBack(): void {
    if (this.#granted !== undefined) this.#options.database.cluster.releaseReservation(this.#granted);
    this.#forget();
    for (const { release } of new Set(this.#claims.values())) release();
    this.#claims.clear();
  }

  /**
   * Sends a batch of writes, which fails if another client has changed its keys since they were read. If
   * `lengthMs` is given, the primary is asked to reserve the keys for that long after such a failure.
   * Competing transactions then wait while this gateway retries.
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
