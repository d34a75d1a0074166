/**
 * Runs the transaction with which a worker, such as Celery's, records a job that it has just popped on
 * another connection. The job is stored nowhere else at that point. So the gateway retries the write through
 * an outage or a lack of space, even if the client disconnects.
 */
import type { Reply, RespVersion } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { Caller } from '../caller.ts';
import type { Database } from '../store/database.ts';
import type { FollowedCalls } from './followed-calls.ts';

interface BlockedClient {
  readonly database: Database;
  readonly version: RespVersion;
  readonly role: QueueRole;
  readonly interrupted: AbortSignal;
}

/**
 * Runs the transaction that records a popped job. The client waits without a timeout, until it half-closes
 * its connection or the gateway shuts down. Then the usual command timeout starts. That timeout only ends the
 * client's wait: the gateway keeps retrying the write in the background.
 * @throws the errors of `FollowedCalls.insist` and of `Caller.wait`.
 */
export async function writeTaskNote(
  commands: readonly Argv[],
  { database, version, role, interrupted, caller }: BlockedClient & { readonly caller: Caller },
  followedCalls: FollowedCalls,
): Promise<Reply[]> {
  const replies = followedCalls.insist({ commands, version }, database, role);
  const { promise: ended, resolve: end } = Promise.withResolvers<unknown>();
  interrupted.addEventListener('abort', end);
  void replies.then(end, end);
  await ended;
  interrupted.removeEventListener('abort', end);
  caller.noteProgress();
  return caller.wait(
    () => replies,
    () => true,
  );
}
