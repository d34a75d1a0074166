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

  /**
   * Call this with the size limits that the option `evict` sets for key prefixes. Writes under a prefix may
   * be asynchronous only if its limit has the flag `,async`.
   */
  apply(bounds: readonly EvictionBound[]): void {
    this.#bounds = bounds.filter(({ isAsync }) => isAsync === true);
  }

  boundOf(key: string): EvictionBound | undefined {
    return this.#bounds.find(({ prefix }) => key.startsWith(prefix));
  }

  /**
   * Under some key prefixes, the primary may acknowledge a write before reads can see it. Returns those of a
   * read's keys that lie under such a prefix, or undefined if there are none. A read of a whole prefix is
   * returned unchanged if it overlaps such a prefix.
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
   * A write that only creates evictable keys may be acknowledged before it is on disk. This method returns
   * undefined if the operations rule that out, for example because one is a delete. Otherwise it returns an
   * object whose `isAllowed()` makes the final decision. The write queue calls that later, because another
   * client may create one of the keys in the meantime.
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
   * Returns true if the operation puts an evictable cache entry. Lists and streams don't qualify, because
   * they may hold jobs. Neither do the parts (root and pages) of a large collection, because their validation
   * in `PageKeeper` could reject a write that has already been acknowledged.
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
   * Returns true if the primary may acknowledge a write that is only in its memory. It may not if the option
   * `ackMinimum` requires a disk sync or replication, or if another node may have become the primary.
   */
  #mayAnswerAlone(): boolean {
    const { ackPolicy, settings, isWritable } = this.#options;
    return isWritable() && ackPolicy.levelOf('memory', settings()) === 'memory';
  }

  /**
   * Returns true if the key does not exist. A deleted key counts only once the delete is as durable as the
   * default ack level requires. Before that, a failover could undo the delete, and clients would read the old
   * value instead of getting a cache miss.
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
