/** Decides whether this node may commit a write, and when the write is durable enough for its response. */
import { ShiplogError, isShiplogError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { AckLevel, ReachedAck } from '../protocol/ack-level.ts';
import type { IdempotentRequest } from '../protocol/idempotency-record.ts';
import {
  type RequestedOperation,
  setsBinaryValue,
  setsDeadline,
  putsPage,
} from '../protocol/requested-operation.ts';
import type { Engine } from '../storage/engine.ts';
import type { AckPolicy, AckSettings } from '../write/ack-policy.ts';
import type { EngineSource } from './engine-source.ts';
import type { WriteDurability } from './write-api.ts';
import { ackTimeout } from './write-results.ts';
import type { WriteTarget } from './write-target.ts';

export interface AdmissionHost extends Pick<EngineSource, 'state' | 'engine'> {
  readonly ackPolicy: AckPolicy;
  /** Returns the current settings, which may change while the node runs. */
  readonly settings: () => AckSettings;
  /** Returns the open storage engine and its group commit queue, or undefined while the node has no data. */
  readonly target: () => WriteTarget | undefined;
  /**
   * Checks that every member is new enough to read log records of the given `kind`:
   * - `expiry`: a key that expires.
   * - `answers`: the stored result of a request with an idempotency key.
   * - `binary`: a value that is not UTF-8.
   * - `pages`: a page of a large collection.
   * @throws ShiplogError `outdated-member` if a member is too old.
   */
  readonly requireSupport: (kind: 'expiry' | 'answers' | 'binary' | 'pages') => void;
}

export class WriteAdmission {
  readonly #host: AdmissionHost;

  constructor(host: AdmissionHost) {
    this.#host = host;
  }

  /**
   * Returns how durable a write must be before it is acknowledged. Does not check that the cluster has enough
   * replicas for that.
   */
  levelOf({ ack }: WriteDurability): AckLevel {
    return this.#host.ackPolicy.levelOf(ack, this.#host.settings());
  }

  /**
   * Returns the storage engine and group commit queue, if this node may write these operations.
   * @throws ShiplogError `not-primary` if this node is not the primary.
   * @throws ShiplogError `outdated-member` if a member's version is too old to read the operations.
   */
  writable(operations: readonly RequestedOperation[], request: IdempotentRequest | undefined): WriteTarget {
    const target = this.#host.target();
    if (this.#host.state() !== 'primary' || target === undefined) {
      throw new ShiplogError('not-primary', 'this node is not the primary');
    }
    if (operations.some(setsDeadline)) this.#host.requireSupport('expiry');
    if (request !== undefined) this.#host.requireSupport('answers');
    if (operations.some(setsBinaryValue)) this.#host.requireSupport('binary');
    if (operations.some(putsPage)) this.#host.requireSupport('pages');
    return target;
  }

  /**
   * Returns the ack level for an import, a range delete or an undo, and throws if the cluster cannot provide
   * that level. The progress that these operations report must be on disk, so `memory` is raised to `local`.
   */
  admitSynced({ ack }: WriteDurability): AckLevel {
    return this.admit((ack ?? this.#host.settings().ackDefault) === 'memory' ? 'local' : ack);
  }

  /** Returns the ack level for a write that is about to be queued. It throws as `AckPolicy.admit` does. */
  admit(requested: AckLevel | undefined): AckLevel {
    const level = this.#host.ackPolicy.admit(requested, this.#host.settings());
    if (level === 'memory' || level === 'local') this.#host.target()?.ackBoundKeeper.noteLocalWrite();
    return level;
  }

  /**
   * Waits until as many replicas as `level` requires have confirmed the write at `lsn`. Call this only after
   * the write is synced on this node. If the request wrote nothing, `lsn` is the last write that it saw.
   */
  acknowledged(
    lsn: number,
    level: AckLevel,
    { timeoutMs = LIMITS.ackTimeoutMs }: WriteDurability,
    isWritten: boolean,
  ): ReachedAck | Promise<ReachedAck> {
    if (level === 'memory' || level === 'local') return 'local';
    const { ackPolicy, engine } = this.#host;
    const timeoutError = (): ShiplogError => ackTimeout(engine(), { lsn, level, timeoutMs, isWritten });
    return isWritten
      ? ackPolicy.reached(lsn, level, timeoutMs, timeoutError)
      : ackPolicy.stillReached(lsn, level, timeoutMs, timeoutError);
  }

  /**
   * Rethrows the error of a batch. A client that resolves an in-doubt write concludes from
   * `idempotency-key-reused` that the write is in the log for good. So that refusal waits for replicas, as a
   * failed condition does.
   */
  async failBatch(
    error: unknown,
    engine: Engine,
    level: AckLevel,
    durability: WriteDurability,
  ): Promise<never> {
    if (isShiplogError(error, 'idempotency-key-reused')) {
      await this.acknowledged(engine.visibleLsn, level, durability, false);
    }
    throw error;
  }
}
