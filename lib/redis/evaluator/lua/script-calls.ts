import { fitsArity, nameOf } from '../commands/command.ts';
import { DATA_COMMANDS, runCommand } from '../commands/data-commands.ts';
import { SESSION_COMMAND_NAMES, unknownCommand } from '../commands/unsupported.ts';
import { type Argv, sizeOfArgv } from '../resp/argv.ts';
import { type Reply, sizeOfReply } from '../resp/reply.ts';
import { checkBounds } from '../view/bounds.ts';
import type { View } from '../view/view.ts';

/** Caps the warnings about unsupported commands, because a script can call any number of different names. */
const WARNINGS_MAX = 100;

/**
 * Runs the command that a Lua script has passed to `redis.call`.
 * @throws SplitAndRetry if the script exceeds a limit, for example on memory.
 */
export function runFromScript(view: View, argv: Argv, isReadOnly: boolean): Reply {
  if (argv.length === 0) return { error: 'ERR Please specify at least one argument for this call' };
  // Check the memory limit first. A command may copy its arguments several times, and a single allocation far
  // beyond the thread's heap limit crashes the whole process.
  checkBounds(view, sizeOfArgv(argv));
  const name = nameOf(argv);
  const command = DATA_COMMANDS.get(name);
  if (command === undefined || command.flags.includes('noscript')) {
    const isKnown = command !== undefined || SESSION_COMMAND_NAMES.has(name);
    const error = isKnown ? `ERR '${name}' is not allowed from script` : unknownCommand(name);
    if (view.warnings.size < WARNINGS_MAX) view.warnings.add(error);
    return { error };
  }
  if (!fitsArity(command, argv)) return { error: 'ERR Wrong number of args calling command from script' };
  if (isReadOnly && command.flags.includes('write')) {
    return { error: 'ERR Write commands are not allowed from read-only scripts.' };
  }
  const reply = runCommand(view, argv);
  // Passing the reply to Lua copies it.
  checkBounds(view, sizeOfReply(reply));
  return reply;
}
