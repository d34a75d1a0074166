/** Decides whether a node may serve reads, and builds the `not-ready` error if it may not. */
import { ShiplogError } from '../base/errors.ts';
import type { Engine } from '../storage/engine.ts';
import type { DataReplacement } from './bootstrap/data-replacement.ts';
import type { SnapshotFailure } from './bootstrap/snapshot-failure.ts';
import { Component } from './component.ts';
import type { NodeState } from './node-state.ts';
import { servesReads } from './role-machine.ts';

interface ReadGateDependencies extends NodeState {
  readonly replacement: Pick<DataReplacement, 'snapshotFailure'>;
}

export class ReadGate extends Component<ReadGateDependencies> {
  /**
   * Returns the storage engine for a client's read.
   * @throws ShiplogError `not-ready` if the node has no consistent data that clients may read.
   */
  readableEngine(): Engine {
    const { engine } = this.shared.generation;
    if (engine === undefined || !servesReads(this.shared.role.state)) throw this.notReady();
    return engine;
  }

  notReady(): ShiplogError {
    const { directory, role, replacement } = this.shared;
    // If a snapshot download is failing, report that in preference to any other reason. The node can't
    // recover without the snapshot, so the download is what the operator must fix.
    const failure = replacement.snapshotFailure;
    if (failure !== undefined) return this.#noSnapshot(failure);
    const { fence } = directory.identity;
    if (fence !== null) return new ShiplogError('not-ready', `this node is ${role.state}: ${fence.reason}`);
    return new ShiplogError('not-ready', `this node is ${role.state}; ask another one, or wait`);
  }

  #noSnapshot(failure: SnapshotFailure): ShiplogError {
    const { directory, role, upstreamAddress } = this.shared;
    const { nodeId } = directory.identity;
    // Detect a cycle: for example, A waits for a snapshot from B, and B waits for a snapshot from A. The
    // message normally quotes the other node's error. In a cycle it must not do so, because the nodes would
    // quote each other and the text would keep growing.
    const isCycle = failure.waitingNodeIds.includes(nodeId);
    const reason = isCycle
      ? 'that node waits for this one; set follow so that it leads to the primary'
      : failure.reason;
    const waitingNodeIds = [nodeId, ...(isCycle ? [] : failure.waitingNodeIds)];
    const message = `this node is ${role.state}, and gets no snapshot from ${upstreamAddress.url}: ${reason}`;
    return new ShiplogError('not-ready', message, { extra: { waitingNodeIds } });
  }
}
