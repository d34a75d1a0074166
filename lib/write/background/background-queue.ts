import { ShiplogError } from '../../base/errors.ts';
import { callbacksOf } from '../commit-request.ts';
import type { GroupCommit } from '../group-commit.ts';

type Queue = Pick<GroupCommit, 'execute' | 'queueOperations'>;

/**
 * Wraps the write queue for background tasks such as key expiry, so that their deletes are rejected once the
 * primary begins to hand over its role. The handover waits for the queue to drain and then appends to the log
 * directly, so nothing new may enter the queue.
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
