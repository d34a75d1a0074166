/** Runs Lua 5.1 scripts against a `View` of the keys, with the same results as Valkey. */
import type { Argv } from '../resp/argv.ts';
import { type Bytes, type Reply, ReplyError, type RespVersion } from '../resp/reply.ts';
import type { Interpreter, View } from '../view/view.ts';
import { encodeValue } from './abi.ts';
import { CompiledScripts } from './compiled-scripts.ts';
import { type LuaLimits, loadEngine } from './engine.ts';
import { formatDouble } from '../resp/format-double.ts';
import { runFromScript } from './script-calls.ts';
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
