import { isShiplogError } from '../../client/index.ts';
import { isUnknownOutcome } from '../caller.ts';
import { CollectionTooLarge } from '../../evaluator/view/size-limit.ts';
import { type Reply, ReplyError, bytesOfText } from '../../evaluator/resp/reply.ts';
import type { Session } from './session.ts';

/** Turns a command's error into its reply, and counts it. @throws a programming error. */
export function errorReply({ context }: Session, error: unknown): Reply {
  if (isUnknownOutcome(error)) context.stats.counts.unknownOutcomes += 1;
  if (error instanceof CollectionTooLarge) context.sizeWatch.noteRefused(error);
  if (error instanceof ReplyError) return { error: error.message };
  if (!isShiplogError(error)) throw error;
  context.warn(`a command has failed with the error ${error.code}`);
  return { error: bytesOfText(`ERR ${error.code}: ${error.message}`) };
}
