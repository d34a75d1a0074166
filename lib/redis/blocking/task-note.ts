/**
 * Runs the transactions with which Celery notes a task that BRPOP has just given it, and later removes that note. An
 * error would end the worker, and might lose the task. So these transactions wait as BRPOP does.
 */
import { nameOf } from '../../evaluator/commands/command.ts';
import type { Reply, RespVersion } from '../../evaluator/resp/reply.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { Caller } from '../caller.ts';
import type { Database } from '../store/database.ts';
import type { FollowedCalls } from './followed-calls.ts';

interface BlockedClient {
  readonly database: Database;
  readonly version: RespVersion;
  readonly interrupted: AbortSignal;
}

/** The keys may have a prefix, which Celery calls `global_keyprefix`. */
export function isTaskNote(commands: readonly Words[]): boolean {
  if (commands.length !== 2) return false;
  const [first, second] = commands as readonly [Words, Words];
  return (
    ['zadd hset', 'zrem hdel'].includes(`${nameOf(first)} ${nameOf(second)}`) &&
    first[1]!.endsWith('unacked_index') &&
    second[1]!.endsWith('unacked')
  );
}

/**
 * The client's timeout begins only when it closes its side, or the gateway stops. The note goes on even after that.
 * @throws the errors of `FollowedCalls.insist` and of `Caller.wait`.
 */
export async function writeTaskNote(
  commands: readonly Words[],
  { database, version, interrupted, caller }: BlockedClient & { readonly caller: Caller },
  followedCalls: FollowedCalls,
): Promise<Reply[]> {
  const replies = followedCalls.insist({ commands, version }, database);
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
