import { ShiplogError } from '../../base/errors.ts';
import { callbacksOf } from '../commit-request.ts';
import type { GroupCommit } from '../group-commit.ts';

type Queue = Pick<GroupCommit, 'execute' | 'queueOperations'>;

/**
 * Rejects the writes of background tasks once a switchover begins. A switchover drains the write queue and
 * then appends to the log directly, so nothing new may enter the queue.
 */
export function backgroundQueue(queue: Queue, isWritable: () => boolean): Queue {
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
