/**
 * Runs the transaction with which a worker notes a job that a blocked pop has just given it, on another connection. The
 * job is stored nowhere else, so the note outlasts an outage, a lack of space and its client.
 */
import type { Reply, RespVersion } from '../../evaluator/resp/reply.ts';
import type { Words } from '../../evaluator/resp/words.ts';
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
 * The client's timeout begins only when it closes its side, or the gateway stops. The note goes on even after that.
 * @throws the errors of `FollowedCalls.insist` and of `Caller.wait`.
 */
export async function writeTaskNote(
  commands: readonly Words[],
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
