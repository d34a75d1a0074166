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
   * Sets the key prefixes under which a write may be acknowledged before it is on disk. Pass all entries of
   * the option `evict`. Only those with the flag `,async` allow such writes.
   */
  apply(bounds: readonly EvictionBound[]): void {
    this.#bounds = bounds.filter(({ isAsync }) => isAsync === true);
  }

  boundOf(key: string): EvictionBound | undefined {
    return this.#bounds.find(({ prefix }) => key.startsWith(prefix));
  }

  /**
   * Under key prefixes that are used as a cache, the primary may acknowledge a write before reads can see it.
   * Returns the keys for which `read` could miss such a write, or undefined if there are none:
   * - For a list of keys, these are the keys under a cache prefix.
   * - For a prefix scan that overlaps a cache prefix, the result is `read` itself.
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
   * A write that only creates new cache entries (evictable keys) may be acknowledged before it is on disk.
   * Whether a write qualifies is decided in two steps:
   * - This method checks the operations. It returns undefined if one does not qualify, such as a delete.
   * - The write queue later calls `isAllowed()` on the result, which checks, among other things, that the
   *   keys don't exist. Checking that now would be too early, because another client could still create them.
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
   * Returns true if the operation stores an evictable cache entry. Only such a write may be acknowledged
   * before it is committed. These values never qualify:
   * - Lists and streams, because they may hold jobs.
   * - The rows of a large collection, because `PageKeeper` could still reject them at the commit.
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
   * Returns true if the key does not exist, and no failover is expected to bring it back. So after a DEL, it
   * returns false until the delete has reached the nodes that the default ack level requires.
   *
   * Only a SET of such a key may be acknowledged before it is on disk. If that SET is lost, clients get a
   * cache miss, and not an outdated value.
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
