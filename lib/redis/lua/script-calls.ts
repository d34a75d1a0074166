import { LIMITS } from '../../base/limits.ts';
import { COMMANDS } from '../command-table.ts';
import { fitsArity, nameOf } from '../commands/command.ts';
import { runCommand } from '../commands/data-commands.ts';
import { unknownCommand } from '../commands/unsupported.ts';
import type { Words } from '../resp/command-parser.ts';
import { type Reply, sizeOfReply } from '../resp/reply.ts';
import type { View } from '../transactions/view.ts';

/** Runs the command of a `redis.call`. */
export function runFromScript(view: View, words: Words, isReadOnly: boolean): Reply {
  if (words.length === 0) return { error: 'ERR Please specify at least one argument for this call' };
  const name = nameOf(words);
  const command = COMMANDS.get(name);
  if (command === undefined || command.flags.includes('noscript')) {
    const error = command === undefined ? unknownCommand(name) : `ERR '${name}' is not allowed from script`;
    view.warnings.add(error);
    return { error };
  }
  if (!fitsArity(command, words)) return { error: 'ERR Wrong number of args calling command from script' };
  if (isReadOnly && command.flags.includes('write')) {
    return { error: 'ERR Write commands are not allowed from read-only scripts.' };
  }
  const reply = runCommand(view, words);
  return sizeOfReply(reply) > LIMITS.valueBytesMax
    ? { error: 'ERR the reply is too large for a script' }
    : reply;
}
