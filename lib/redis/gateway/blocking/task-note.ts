/**
 * A Celery worker pops a job on one connection, and then saves it as "in progress" on another. This module
 * runs that second write, for Celery and similar libraries.
 *
 * Until the write succeeds, the job exists only in the worker's memory. So the gateway keeps retrying while
 * the cluster is down or out of space, even if the client disconnects.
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
 * Runs the MULTI block with which a worker, such as Celery's, saves a job that it has just popped. If this
 * write failed, the job could be lost, so the gateway keeps retrying it during an outage.
 *
 * The client normally waits without a timeout. The timeout starts only when the client closes its side of the
 * connection, or the gateway shuts down. It ends the client's wait, but not the retries.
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
