import { ShiplogError } from '../../base/errors.ts';
import { callbacksOf } from '../commit-request.ts';
import type { GroupCommit } from '../group-commit.ts';

type Queue = Pick<GroupCommit, 'execute' | 'queueOperations'>;

/**
 * Returns the queue as the node's own deletes use it. They must end when a handover begins, because the handover
 * lets the queue drain, and then appends to the log itself.
 */
export function upkeepQueue(queue: Queue, isWritable: () => boolean): Queue {
  return {
    get queueOperations() {
      return queue.queueOperations;
    },
    execute: (write) => {
      if (isWritable()) return queue.execute(write);
      callbacksOf(write).onFailed(new ShiplogError('not-primary', 'this node takes no more writes'));
    },
  };
}
