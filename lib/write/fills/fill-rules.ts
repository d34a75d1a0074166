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
import { unlessDamaged } from '../../storage/table/check/table-damage.ts';

export interface FillRulesOptions {
  readonly table: VisibleTable;
  readonly ackPolicy: Pick<AckPolicy, 'levelOf' | 'hasReached'>;
  readonly settings: () => AckSettings;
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

  /** Takes all entries of the option `evict`. Only those with `,async` allow fills. */
  apply(bounds: readonly EvictionBound[]): void {
    this.#bounds = bounds.filter(({ isAsync }) => isAsync === true);
  }

  boundOf(key: string): EvictionBound | undefined {
    return this.#bounds.find(({ prefix }) => key.startsWith(prefix));
  }

  /**
   * Returns the part of a read that could miss a fill, if any: its keys under an `async` prefix, or the whole
   * listing if it overlaps such a prefix.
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
   * Returns undefined if the operations can't be a fill. Otherwise the write queue decides later, by calling
   * `isAllowed`, because until then another client could create the keys.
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
   * Excludes lists and streams, which may hold jobs, and the rows of large collections, which `PageKeeper`
   * could still reject at the commit.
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

  /** False if `ackMinimum` requires a sync or replication, or if another node may have taken over. */
  #mayAnswerAlone(): boolean {
    const { ackPolicy, settings, isWritable } = this.#options;
    return isWritable() && ackPolicy.levelOf('memory', settings()) === 'memory';
  }

  /**
   * A deleted key counts as absent only once the delete has reached the default ack level. Otherwise a
   * failover could lose both the delete and the fill, and bring the old value back.
   */
  #isAbsent(key: string): boolean {
    const { table, ackPolicy, settings } = this.#options;
    const isAbsent = (): boolean =>
      table.storedRow(key) === undefined &&
      ackPolicy.hasReached(table.lastLsnOf(key), ackPolicy.levelOf(undefined, settings()));
    return unlessDamaged(isAbsent, false);
  }

  #isRetry(request: AliasedRequest | undefined): boolean {
    if (request === undefined) return false;
    const ids = [request.requestId, ...(request.aliasIds ?? [])];
    return ids.some((id) => this.#options.table.idempotencyRecordOf(id) !== undefined);
  }
}
