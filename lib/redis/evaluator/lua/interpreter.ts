/** Runs Lua 5.1 scripts against a `View` of the keys, with the same results as Valkey. */
import { fitsArity, nameOf } from '../commands/command.ts';
import { DATA_COMMANDS, runCommand } from '../commands/data-commands.ts';
import { SESSION_COMMAND_NAMES, unknownCommand } from '../commands/unsupported.ts';
import { type Argv, sizeOfArgv } from '../resp/argv.ts';
import { formatDouble } from '../resp/format-double.ts';
import { type Bytes, type Reply, ReplyError, type RespVersion, sizeOfReply } from '../resp/reply.ts';
import { checkBounds } from '../view/bounds.ts';
import type { Interpreter, View } from '../view/view.ts';
import { encodeValue } from './abi.ts';
import { CompiledScripts } from './compiled-scripts.ts';
import { type LuaLimits, loadEngine } from './engine.ts';
import { type Script, parseShebang } from './shebang.ts';
import { fromLua, parseDouble } from './values.ts';
import { formatInteger, parseUnsigned } from './wide-integers.ts';

interface Run extends Script {
  readonly view: View;
  respVersion: RespVersion;
  /** The `redis.call`s since the script last revealed an unfetched key (see `replyOrEnd`). */
  idleCallCount: number;
  /** The exception that aborted the script: an internal error, or an exceeded limit. */
  failure?: { readonly error: unknown };
}

/** A special reply that aborts the script. server-api.lua turns it into an error that `pcall` can't catch. */
const END_OF_RUN: Reply = { status: 'the evaluation is incomplete' };
const IDLE_CALLS_MAX = 100;
/** Caps the warnings about unsupported commands, because a script can call any number of different names. */
const WARNINGS_MAX = 100;

export async function loadInterpreter(limits: LuaLimits): Promise<Interpreter> {
  let run: Run;
  const compiled = new CompiledScripts();
  const hostFunctions: Readonly<Record<string, (...args: Bytes[]) => Bytes>> = {
    formatInteger,
    parseUnsigned,
    formatDouble: (text) => formatDouble(parseDouble(text)),
    lineOfTailCall: () => lineOfTailCall(run.body),
  };
  const engine = await loadEngine(
    {
      runCommand: (argv) => encodeValue(answerCall(run, argv), run.respVersion),
      callHost: ([name, ...args]) => encodeValue(hostFunctions[name!]!(...args), 2),
      onSetResp: (version) => {
        run.respVersion = version;
      },
    },
    limits,
  );
  return (view, { source, keys, args, seed, isReadOnly }) => {
    try {
      const script = parseShebang(source);
      run = {
        body: script.body,
        isReadOnly: isReadOnly === true || script.isReadOnly,
        view,
        respVersion: 2,
        idleCallCount: 0,
      };
    } catch (error) {
      if (error instanceof ReplyError) return { error: error.message };
      throw error;
    }
    const argv = [...args, ...compiled.argumentsFor(run.body), String(seed)];
    const result = engine('return __run_script()', keys, argv);
    if (run.failure !== undefined && !view.hasMissingData) throw run.failure.error;
    if (Array.isArray(result)) return fromLua(result.values());
    // The step limit does not count on incomplete data, because the script will run again.
    if (view.hasMissingData) return null;
    // The script has stopped at an arbitrary point, so throw to discard its writes.
    throw new Error(`it has used up its ${limits.stepsMax} steps`);
  };
}

/**
 * Handles a `redis.call`, and aborts the script if the command throws. An exception that passed through Lua's
 * C code would leave the interpreter corrupt.
 */
function answerCall(run: Run, argv: Argv): Reply {
  try {
    if (run.failure === undefined) return replyOrEnd(run, argv);
  } catch (error) {
    run.failure = { error };
  }
  return END_OF_RUN;
}

/**
 * Runs a script's command, and returns its reply or `END_OF_RUN`. A missing page aborts the script at once.
 * After a missing key it continues for a while, to reveal more keys for the same fetch.
 */
function replyOrEnd(run: Run, argv: Argv): Reply {
  const { view } = run;
  const { unread, pageMissCount } = view;
  const unreadCount = unread.size;
  const reply = runFromScript(view, argv, run.isReadOnly);
  if (!view.hasMissingData) return reply;
  run.idleCallCount = unread.size > unreadCount ? 0 : run.idleCallCount + 1;
  const findsKeys = run.idleCallCount <= IDLE_CALLS_MAX && !view.hasFoundEnough;
  return findsKeys && view.pageMissCount === pageMissCount ? reply : END_OF_RUN;
}

/**
 * Guesses the line for an error message from the source, because Lua can't report the line of a tail call
 * such as `return redis.call(…)`. Returns `?` unless there is exactly one candidate.
 */
function lineOfTailCall(body: Bytes): string {
  const lines = body.split('\n');
  const candidates = lines.flatMap((line, index) => (/\breturn\s+[\w.:]*\(/.test(line) ? [index + 1] : []));
  if (lines.length === 1) return '1';
  return candidates.length === 1 ? String(candidates[0]) : '?';
}

/**
 * Runs the command that a Lua script has passed to `redis.call`.
 * @throws SplitAndRetry if the script exceeds a limit, for example on memory.
 */
function runFromScript(view: View, argv: Argv, isReadOnly: boolean): Reply {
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
