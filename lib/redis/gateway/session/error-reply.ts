import { refusalOf } from '../../../base/errors.ts';
import { isShiplogError } from '../../../client/index.ts';
import { isUnknownOutcome } from '../caller.ts';
import { CollectionTooLarge } from '../../evaluator/view/size-limit.ts';
import { type Reply, ReplyError, bytesOfText } from '../../evaluator/resp/reply.ts';
import type { Session } from './session.ts';

const LOGIN_ADVICE =
  'a write was refused for lack of space; if it came from a job worker, its job may be lost: let workers log in ' +
  'as "worker", as in redis://worker:PASSWORD@HOST, so that they may use the reserve';

/**
 * Converts a command's error into an error reply, and updates the statistics. Rethrows programming errors.
 */
export function errorReply({ context, isDeclaredWorker }: Session, error: unknown): Reply {
  if (isUnknownOutcome(error)) context.stats.counts.unknownOutcomes += 1;
  if (error instanceof CollectionTooLarge) context.sizeWatch.noteRefused(error);
  if (error instanceof ReplyError) return { error: error.message };
  if (!isShiplogError(error)) throw error;
  context.warn(`a command has failed with the error ${error.code}`);
  if (refusalOf(error) === 'space' && !isDeclaredWorker) context.warn(LOGIN_ADVICE);
  return { error: bytesOfText(`ERR ${error.code}: ${error.message}`) };
}
