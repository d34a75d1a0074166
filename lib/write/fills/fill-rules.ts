/**
 * Decides whether a write qualifies as a cache fill: an asynchronous write of new, evictable keys, which the
 * primary acknowledges before it is on disk. README.md in this folder explains the conditions.
 */
import type { EvictionBound } from '../../protocol/eviction-bound.ts';
import { isEvictable } from '../../protocol/eviction-bound.ts';
import { beginsLikeRoot, isPageKey } from '../../protocol/pages.ts';
import { isSequence } from '../../protocol/queue-warning.ts';
import type { AliasedRequest, RequestedOperation } from '../../protocol/requested-operation.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import type { AckPolicy, AckSettings } from '../ack-policy.ts';
import type { ConditionalOperation, Fill } from '../commit-request.ts';
import type { ReadKeys } from './unshown-fills.ts';

export interface FillRulesOptions {
  readonly table: VisibleTable;
  readonly ackPolicy: Pick<AckPolicy, 'levelOf' | 'hasReached'>;
  readonly settings: () => AckSettings;
  /** Returns whether this node accepts writes now. */
  readonly isWritable: () => boolean;
}

export class FillRules {
  readonly #options: FillRulesOptions;
  #bounds: readonly EvictionBound[] = [];

  constructor(options: FillRulesOptions) {
    this.#options = options;
  }

  get hasBounds(): boolean {
    return this.#bounds.length > 0;
  }

  /** Sets the configured cache size limits. Only those with the flag `,async` allow asynchronous writes. */
  apply(bounds: readonly EvictionBound[]): void {
    this.#bounds = bounds.filter(({ isAsync }) => isAsync === true);
  }

  boundOf(key: string): EvictionBound | undefined {
    return this.#bounds.find(({ prefix }) => key.startsWith(prefix));
  }

  /**
   * Returns the part of a read's keys or prefix for which asynchronous cache writes are enabled, or undefined
   * if there is no such part.
   */
  covered(read: ReadKeys): ReadKeys | undefined {
    if ('keys' in read) {
      const keys = read.keys.filter((key) => this.boundOf(key) !== undefined);
      return keys.length > 0 ? { keys } : undefined;
    }
    const holdsBound = this.#bounds.some(({ prefix }) => prefix.startsWith(read.prefix));
    return holdsBound || this.boundOf(read.prefix) !== undefined ? read : undefined;
  }

  /**
   * Returns a candidate for an asynchronous cache write, or undefined unless all operations put evictable
   * keys. The write queue checks the remaining conditions.
   */
  fillOf(operations: readonly ConditionalOperation[], request: AliasedRequest | undefined): Fill | undefined {
    const isPlain = ({ operation, condition }: ConditionalOperation): boolean =>
      this.#putsEvictable(operation) && condition?.(null) !== false;
    if (!operations.every(isPlain)) return undefined;
    const keys = operations.map(({ operation }) => operation.key);
    const isAllowed = (): boolean =>
      this.#mayAnswerAlone() && keys.every((key) => this.#isAbsent(key)) && !this.#isRetry(request);
    return { keys, isAllowed };
  }

  /**
   * Returns true if the operation puts an evictable cache entry. Roots and pages of large collections are
   * excluded, because `PageKeeper` may still reject them. So are lists and streams, which may hold jobs.
   */
  #putsEvictable(operation: RequestedOperation): boolean {
    if (operation.kind !== 'put' && operation.kind !== 'timed-put') return false;
    const { key, value } = operation;
    const bound = this.boundOf(key);
    if (bound === undefined || isPageKey(key) || isSequence(value)) return false;
    if (typeof value === 'string' && beginsLikeRoot(value)) return false;
    if (operation.kind === 'timed-put') {
      return operation.expiry !== 'keep' && isEvictable(bound, key, operation.expiry.ttlMs);
    }
    const { expiresAtMs } = operation;
    return isEvictable(bound, key, expiresAtMs && expiresAtMs - this.#options.table.nowMs());
  }

  /**
   * Returns true if the primary may acknowledge a write from memory. It may not if `ackMinimum` demands more,
   * or if another node may have taken over.
   */
  #mayAnswerAlone(): boolean {
    const { ackPolicy, settings, isWritable } = this.#options;
    return isWritable() && ackPolicy.levelOf('memory', settings()) === 'memory';
  }

  /**
   * Returns true if the key does not exist, and its last delete is as durable as an ordinary write. Otherwise
   * a failover could bring the old value back.
   */
  #isAbsent(key: string): boolean {
    const { table, ackPolicy, settings } = this.#options;
    return (
      table.storedRow(key) === undefined &&
      ackPolicy.hasReached(table.lastLsnOf(key), ackPolicy.levelOf(undefined, settings()))
    );
  }

  #isRetry(request: AliasedRequest | undefined): boolean {
    if (request === undefined) return false;
    const ids = [request.requestId, ...(request.aliasIds ?? [])];
    return ids.some((id) => this.#options.table.idempotencyRecordOf(id) !== undefined);
  }
}
