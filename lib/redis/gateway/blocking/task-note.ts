/**
 * A *task note* is the MULTI block with which a worker, such as Celery's, saves a popped job as "in
 * progress", on another connection. Until it commits, the job exists only in the worker's memory. So the
 * gateway retries it while the cluster is down or out of space, even if the client disconnects.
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
 * The client's timeout starts only when its connection is interrupted. It ends the wait, but not the retries.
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
