/**
 * Lists the replicas that the primary waits for before it acknowledges a write. `LeaseGranter` does the
 * waiting.
 *
 * The list always contains every replica that the leader record names, or could come to name through a swap
 * that is still under way. So whichever holder takes over has every acknowledged write.
 */
import { Broadcast } from '../../base/async/broadcast.ts';
import type { HolderFence } from '../read-leases/holder-fence.ts';
import type { AssertRule } from '../takeover-rules.ts';

export interface AwaitedHoldersOptions {
  readonly isMuted: () => boolean;
  readonly isFixed: () => boolean;
  readonly assertRule: AssertRule;
}

export class AwaitedHolders implements HolderFence {
  /** Fires when `ids` has changed. */
  readonly changes = new Broadcast();
  readonly leaseEnds = new Broadcast();
  readonly assertRule: AssertRule;
  #ids: readonly string[] | null = null;
  /**
   * For each replica, the end of the log when the waiting began. Earlier writes were acknowledged without it.
   */
  #joinLsns = new Map<string, number>();
  readonly #options: AwaitedHoldersOptions;

  constructor(options: AwaitedHoldersOptions) {
    this.#options = options;
    this.assertRule = options.assertRule;
  }

  get ids(): readonly string[] | null {
    return this.#ids;
  }

  get isMuted(): boolean {
    return this.#ids !== null && this.#options.isMuted();
  }

  get isFixed(): boolean {
    return this.#options.isFixed();
  }

  /** Returns true if the replica is awaited, and has every write that was acknowledged without it. */
  hasCaughtUp(nodeId: string, appliedLsn: number): boolean {
    return appliedLsn >= (this.#joinLsns.get(nodeId) ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Waits for exactly these replicas from now on.
   * @param endLsn the end of this node's log.
   */
  set(ids: readonly string[], endLsn: number): void {
    if (this.#ids?.length === ids.length && ids.every((id) => this.#joinLsns.has(id))) return;
    this.#joinLsns = new Map(ids.map((id) => [id, this.#joinLsns.get(id) ?? endLsn]));
    this.#ids = ids;
    this.changes.fire();
  }

  /**
   * Begins a term as the primary. With null, no leader record binds this node, and it waits for no holder.
   */
  reset(ids: readonly string[] | null, endLsn: number): void {
    this.#joinLsns = new Map(ids?.map((id) => [id, endLsn]));
    this.#ids = ids;
    this.changes.fire();
  }
}
