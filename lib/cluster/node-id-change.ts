/**
 * Gives a new id to a node whose data directory is a copy. The original node may still be running, and two
 * processes must never confirm writes or vote under the same id.
 */
import { randomId } from '../env/random.ts';
import { Component } from './component.ts';
import type { NodeState } from './node-state.ts';

export class NodeIdChange extends Component<NodeState> {
  /** Makes this node a replica with a new id. It keeps its data; the caller has to set its upstream. */
  async takeNewId(because: string): Promise<void> {
    const { environment, logger, directory, book, generation, upstream, fullDisk } = this.shared;
    await upstream.stop();
    const formerNodeId = directory.identity.nodeId;
    await fullDisk.trySave('note the new id of this node', async () => {
      await directory.beginAs(randomId(environment.random));
      await book.beginAs(directory.identity.nodeId);
    });
    logger.warn('this node goes on as a replica with an id of its own', {
      because,
      nodeId: directory.identity.nodeId,
      formerNodeId,
    });
    // The followers know this node by its former id, so they have to reconnect.
    generation.dropFollowers('this node has another id');
    generation.admitFollowers();
  }
}
