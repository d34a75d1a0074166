/** Runs commands that may touch too many keys for one request, such as DEL or MGET, in several steps. */
import { LIMITS } from '../../../base/limits.ts';
import { brokenOff } from '../caller.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { type Reply, ReplyError, sizeOfReply } from '../../evaluator/resp/reply.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import type { Command, Session } from './session.ts';

/** Runs a `divisible` command, in parts if necessary, and concatenates or sums their replies. */
export async function executeInParts(
  session: Session,
  command: Command,
  [name, ...keys]: Argv,
): Promise<Reply> {
  const isWrite = command.flags.includes('write');
  const replies: Reply[] = [];
  const atomicKeysMax = isWrite ? LIMITS.batchOperationsMax : LIMITS.readKeysMax;
  // A command that can't be atomic anyway uses small parts, which delay other clients less.
  let partSize: number = keys.length > atomicKeysMax ? COMMAND_LIMITS.partKeys : atomicKeysMax;
  let replyBytes = 0;
  for (let start = 0; start < keys.length;) {
    const part = keys.slice(start, start + partSize);
    const isDivisible = part.length > 1;
    try {
      const result = await session.execute({ commands: [[name!, ...part]], isDivisible });
      replies.push(result![0]!);
      replyBytes += sizeOfReply(result![0]!);
      start += part.length;
    } catch (error) {
      if (!(error instanceof SplitAndRetry && isDivisible)) {
        throw isWrite && start > 0 ? brokenOff(error) : error;
      }
      partSize = Math.ceil(part.length / 2);
    }
    session.replyBytes = replyBytes;
    if (session.replyBytes > GATEWAY_LIMITS.outputBytesMax) {
      throw new ReplyError(`ERR the replies have more than ${GATEWAY_LIMITS.outputBytesMax} bytes`);
    }
  }
  return replies.every((reply) => typeof reply === 'number')
    ? replies.reduce((sum, count) => sum + count)
    : replies.flat();
}
