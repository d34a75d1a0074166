/**
 * Gives a new id to a node whose data directory is a copy. The original node may still be running, and two
 * processes must never confirm writes or vote under the same id.
 */
import { randomId } from '../env/random.ts';
import type { DataDirectory } from '../storage/directory/data-directory.ts';
import type { ClusterOptions } from './cluster-options.ts';
import type { CurrentGeneration } from './current-generation.ts';
import type { VoteBook } from './votes/vote-book.ts';
import type { FullDiskPolicy } from './full-disk-policy.ts';
import type { UpstreamLink } from './replication/upstream-link.ts';

export interface NodeIdChangeOptions {
  readonly node: ClusterOptions;
  readonly directory: DataDirectory;
  readonly book: VoteBook;
  readonly generation: Pick<CurrentGeneration, 'dropFollowers' | 'admitFollowers'>;
  readonly upstream: Pick<UpstreamLink, 'stop'>;
  readonly fullDisk: FullDiskPolicy;
}

export class NodeIdChange {
  readonly #options: NodeIdChangeOptions;

  constructor(options: NodeIdChangeOptions) {
    this.#options = options;
  }

  /** Makes this node a replica with a new id. It keeps its data; the caller has to set its upstream. */
  async takeNewId(because: string): Promise<void> {
    const { node, directory, book, generation, upstream, fullDisk } = this.#options;
    await upstream.stop();
    const formerNodeId = directory.identity.nodeId;
    await fullDisk.trySave('note the new id of this node', async () => {
      await directory.beginAs(randomId(node.environment.random));
      await book.beginAs(directory.identity.nodeId);
    });
    node.logger.warn('this node goes on as a replica with an id of its own', {
      because,
      nodeId: directory.identity.nodeId,
      formerNodeId,
    });
    // The followers know this node by its former id, so they have to reconnect.
    generation.dropFollowers('this node has another id');
    generation.admitFollowers();
  }
}
