/**
 * Takes a node out of service when its log may hold operations that the rest of the cluster does not have.
 * The node enters one of two states, and both survive a restart:
 *
 * - Fenced: it looks for the new primary by itself.
 * - Diverged: it waits for an operator.
 */
import type { ErrorCode } from '../../base/errors.ts';
import type { Fence } from '../../storage/directory/identity.ts';
import { Component } from '../component.ts';
import type { NodeState } from '../node-state.ts';
import { isEnding } from '../role-machine.ts';

export type FenceKind = 'superseded' | 'conflict' | 'lost-data';

export class Fencing extends Component<NodeState> {
  #isRejoinAllowed = false;

  /**
   * Stops acknowledging writes and disconnects the followers, before it returns. All code that revokes the
   * primary's role calls this method.
   *
   * The caller needs no lock. Do not fence a node that is stopping or has failed.
   */
  fence(kind: FenceKind, reason: string): void {
    const { logger, role, generation } = this.shared;
    if (role.state === 'fenced') return;
    // A superseded node recovers by itself. The other kinds need an operator.
    if (kind === 'superseded') {
      logger.warn(
        'this node is fenced: it acknowledges nothing more, ' +
          'and follows the new primary by itself once it has found it',
        { kind, reason },
      );
    } else {
      logger.error('this node is fenced: it acknowledges nothing more', { kind, reason });
    }
    role.apply('superseded');
    generation.releaseWaiters(
      'outcome-unknown',
      'this node is not the primary any more, and does not know whether the write survives',
    );
    // The node must also refuse writes after a restart, even if no peer answers then.
    void this.saveFence({ kind, reason }).catch((error: unknown) => role.fail(error));
  }

  /** Resolves when the accepted writes are finished. The log of a fenced node does not grow after that. */
  untilIdle(): Promise<void> {
    return this.shared.generation.untilIdle();
  }

  /** Stops replicating, keeps the data, and waits for an operator. */
  async diverge(cause: string, code?: ErrorCode): Promise<void> {
    const { logger, role, upstream, upstreamAddress } = this.shared;
    // The upstream calls itself "this node" in an `other-cluster` error, which would mislead in the local
    // log.
    const reason =
      code === 'other-cluster'
        ? `${upstreamAddress.url} belongs to another cluster than this node's data: ` +
          'where follow names the wrong node, correct it and restart'
        : cause;
    await upstream.stop();
    if (isEnding(role.state) || role.state === 'diverged') return;
    logger.error('this node does not follow any more, and keeps everything as it is', { reason });
    role.apply('history-diverged');
    await this.saveFence({
      kind: 'diverged',
      reason,
      isDamage: code === 'chain-mismatch',
      isForeign: code === 'other-cluster',
    });
  }

  /**
   * Null removes the fence. On a full disk, the fence stays in memory and a warning is logged. Exiting would
   * be worse: the node would restart without knowing that it is fenced.
   */
  async saveFence(fence: Fence | null): Promise<void> {
    const { directory, fullDisk } = this.shared;
    await fullDisk.trySave('note whether this node is fenced', () =>
      directory.changeIdentity({ kind: 'fence', fence }),
    );
  }

  /**
   * Returns true if this node may rejoin by discarding every operation that the primary lacks. This includes
   * operations that other nodes wrote. The discarded operations are saved to a file for review.
   *
   * Discarding is allowed in either of these cases:
   *
   * - An operator ran `rejoin`.
   * - No acknowledged write depends on this node's copy of those operations.
   */
  get isRejoinAllowed(): boolean {
    return this.#isRejoinAllowed;
  }

  setRejoinAllowed(isAllowed: boolean): void {
    this.#isRejoinAllowed = isAllowed;
  }
}
