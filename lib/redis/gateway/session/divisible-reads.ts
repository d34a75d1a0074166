/** Runs MGET and EXISTS on a snapshot of their keys. They are evaluated in parts, so that other clients go on. */
import { nameOf } from '../../evaluator/commands/command.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { type Reply, sizeOfReply } from '../../evaluator/resp/reply.ts';
import { evaluate } from '../../evaluator/run/evaluate.ts';
import { WIDEST_BOUNDS, checkReplyBytes } from '../../evaluator/view/bounds.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { checkNamedKeys } from './name-counts.ts';
import type { Session } from './session.ts';

export async function readInParts({ context, caller, database }: Session, argv: Argv): Promise<Reply> {
  checkNamedKeys({ commands: [argv] }, context.warn);
  const keys = argv.slice(1);
  const request = {
    keys: [...new Set(keys)],
    needsValues: nameOf(argv) === 'mget',
    needsSnapshot: true,
    keysMax: GATEWAY_LIMITS.bulkKeysMax,
    hold: caller.hold,
    noteProgress: () => caller.noteProgress(),
  };
  const rows = await caller.call('read', (options) => database.read(request, options));
  const replies: Reply[] = [];
  let replyBytes = 0;
  for (let start = 0; start < keys.length; start += COMMAND_LIMITS.partKeys) {
    if (start > 0) await context.untilTurnEnds();
    const part = [argv[0]!, ...keys.slice(start, start + COMMAND_LIMITS.partKeys)];
    const { results, reports } = evaluate([{ commands: [part] }], rows);
    context.stats.noteReads(reports[0]!);
    replies.push(results[0]![0]!);
    replyBytes += sizeOfReply(results[0]![0]!);
    checkReplyBytes(WIDEST_BOUNDS, replyBytes);
  }
  return replies.every((reply) => typeof reply === 'number')
    ? replies.reduce((sum, count) => sum + count)
    : replies.flat();
}
