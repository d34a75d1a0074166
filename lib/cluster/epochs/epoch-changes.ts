/**
 * Ends an epoch for a handover, and opens an epoch to make this node the primary. Recovery uses the same
 * steps to finish a promotion that a crash has interrupted.
 */
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { sleep } from '../../env/time/clock.ts';
import type { EpochRef, LogPoint } from '../../protocol/epoch-history.ts';
import type { EpochBeginKind, Operation } from '../../protocol/operation.ts';
import { OWN_WRITE_LEVEL } from '../../protocol/write-level.ts';
import { frameOf } from '../../storage/wal/wal.ts';
import { Component } from '../component.ts';
import type { NodeControls } from '../node-controls.ts';
import { type RoleState, isEnding } from '../role-machine.ts';
import { LEASE_MS } from '../read-leases/step-lease.ts';

export class EpochChanges extends Component<NodeControls> {
  get #state(): RoleState {
    return this.shared.role.state;
  }

  /**
   * Finishes the accepted writes, then appends an epoch-end record that names the next primary.
   * @returns the end of the log.
   * @throws ShiplogError if the epoch was not ended.
   */
  async endEpoch(targetNodeId: string, nextEpoch: EpochRef): Promise<LogPoint> {
    const { role, generation, time } = this.shared;
    const { committer, history, wal } = generation.engine!;
    role.apply('handover-begun');
    try {
      await this.#outwaitLongLeases();
      // The queue cannot refill. In the state `handing-over`, new writes are held back, and expiry, eviction
      // and the sweep of pages stop.
      await generation.untilIdle();
      await this.#untilVisibleInStep(wal.end.lsn);
      if (this.#state !== 'handing-over') {
        throw new ShiplogError('promotion-refused', `this node is ${this.#state}`);
      }
      const epoch = history.current!;
      await committer.commit([
        frameOf([{ kind: 'epoch-end', targetNodeId, nextEpoch }], { epoch, wallMs: time.nowMs() }),
      ]);
    } catch (error) {
      if (this.#state === 'handing-over' && !isShiplogError(error, 'log-poisoned')) {
        role.apply('handover-failed');
      }
      throw error;
    }
    if (this.#state === 'handing-over') role.apply('epoch-ended');
    return wal.end;
  }

  /**
   * Waits until no third node's lease has more than the usual length left, which is all that the successor
   * waits for. In the state `handing-over`, no replica gets a new long lease that it can use.
   */
  async #outwaitLongLeases(): Promise<void> {
    const { clock, members, generation } = this.shared;
    const excessMs = (generation.downstream?.leases.leftMsMax ?? LEASE_MS) - LEASE_MS;
    if (excessMs > 0 && members.all.length > 2) await sleep(clock, excessMs);
  }

  /**
   * At `ack=step`, waits until the replicas in step have applied `lsn`. After a handover, they no longer
   * confirm this node's waiting writes.
   */
  async #untilVisibleInStep(lsn: number): Promise<void> {
    const { acknowledgements, generation, keepsStep } = this.shared;
    if (!keepsStep()) return;
    // A slow replica must not block the handover. The writes that still wait for it are answered afterwards.
    // With an arbiter, they must fail now: the late replica is a holder, and could take over without them.
    await acknowledgements
      .reached(lsn, 'step', 2 * LEASE_MS, () => new ShiplogError('ack-timeout', 'a replica in step is late'))
      .catch(() => {
        if (generation.downstream?.leases.recordedIds == null) return;
        generation.releaseWaiters('ack-timeout', 'the primary is changing, and a holder lacks the write');
      });
  }

  /** Waits for the epoch-end record that names `epochId` as the next epoch. Rejects if the signal aborts. */
  async untilEnded(epochId: string, signal: AbortSignal): Promise<void> {
    const { wal } = this.shared.generation.engine!;
    while (wal.ended?.nextEpoch.id !== epochId) await wal.durable.reached(wal.end.lsn + 1, signal);
  }

  /**
   * Opens an epoch at the end of the log and makes this node its primary. Only `succeed` calls this.
   * @param onWaiting is called with a message for the operator if a full disk delays the change.
   */
  async openEpoch(
    begin: EpochBeginKind,
    epoch: EpochRef,
    acceptedLoss: number | null,
    onWaiting?: (reason: string) => void,
  ): Promise<LogPoint> {
    const { role, generation, upstream, fullDisk } = this.shared;
    await upstream.stop();
    if (this.#state === 'primary') {
      role.apply('handover-begun');
      await generation.untilIdle();
    }
    this.#throwIfEnding();
    const end = await this.#beginEpoch(begin, epoch, acceptedLoss);
    try {
      await fullDisk.saveWithRetry(
        `take up epoch ${epoch.number}`,
        () => this.becomePrimary(epoch),
        onWaiting,
      );
      this.#throwIfEnding();
    } catch (error) {
      // The epoch is in the log, so the next start completes the promotion.
      role.fail(error);
      throw new ShiplogError(
        'outcome-unknown',
        `epoch ${epoch.number} is in this node's log, but the node could not become its primary: ` +
          `${messageOf(error)}; it does so when it starts again`,
        { cause: error },
      );
    }
    generation.admitFollowers();
    role.apply('epoch-opened');
    return end;
  }

  #throwIfEnding(): void {
    if (isEnding(this.#state)) throw new ShiplogError('stopping', 'this node is stopping');
  }

  async #beginEpoch(begin: EpochBeginKind, epoch: EpochRef, acceptedLoss: number | null): Promise<LogPoint> {
    try {
      return await this.commitEpochBegin(begin, epoch, acceptedLoss);
    } catch (error) {
      if (isShiplogError(error, 'log-poisoned')) {
        throw new ShiplogError(
          'outcome-unknown',
          `epoch ${epoch.number} may have begun: ${error.message}; when this node starts again, ` +
            'it completes or cancels the promotion',
          { cause: error },
        );
      }
      // A node that was already the primary continues in its old epoch.
      if (this.#state === 'handing-over') this.shared.role.apply('handover-failed');
      throw error;
    }
  }

  /** Resolves with the end of the log once the record is durable. */
  async commitEpochBegin(
    begin: EpochBeginKind,
    epoch: EpochRef,
    acceptedLoss: number | null,
  ): Promise<LogPoint> {
    const { generation, time } = this.shared;
    const { wal, committer } = generation.engine!;
    const parent = wal.history.current;
    const opening: Operation = {
      kind: 'epoch-begin',
      begin,
      epoch,
      parent: parent === undefined ? null : { number: parent.number, id: parent.id },
      parentEnd: wal.end,
      acceptedLoss,
    };
    await committer.commit([frameOf([opening], { epoch, wallMs: time.nowMs() })]);
    return wal.end;
  }

  /**
   * Saves that this node is the primary. The epoch-begin record must already be durable. After a crash
   * between the two steps, the next start calls this method.
   */
  async becomePrimary(epoch: EpochRef): Promise<void> {
    const { node, directory, members, book, generation, upstreamAddress, fencing } = this.shared;
    const { nodeId } = directory.identity;
    if (upstreamAddress.url !== null) await members.keepUrl(upstreamAddress.url);
    await directory.changeIdentity({ kind: 'promoted', epochId: epoch.id });
    await book.withdrawAll();
    upstreamAddress.clear();
    fencing.setRejoinAllowed(false);
    generation.engine?.tableHealth.beginTerm();
    await members.add({ nodeId, name: node.name, url: node.advertiseUrl, writeLevel: OWN_WRITE_LEVEL });
    await generation.downstream?.beginTerm();
  }
}
