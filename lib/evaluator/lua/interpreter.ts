/** Runs Lua 5.1 on a view, with the results that Valkey gives. */
import type { ReplyValue } from 'lua-redis-wasm';
import type { Words } from '../resp/words.ts';
import { type Bytes, type Reply, ReplyError, type RespVersion } from '../resp/reply.ts';
import type { Interpreter, View } from '../view/view.ts';
import { CompiledScripts } from './compiled-scripts.ts';
import { type LuaLimits, loadEngine } from './engine.ts';
import { formatDouble } from '../resp/format-double.ts';
import { runFromScript } from './script-calls.ts';
import { type Script, parseShebang } from './shebang.ts';
import { bufferOf, fromLua, parseDouble, toLua } from './values.ts';
import { formatInteger, parseUnsigned } from './wide-integers.ts';

interface Run extends Script {
  readonly view: View;
  respVersion: RespVersion;
  /** Counts the calls of a void run since the last one that named a new key. */
  idleCallCount: number;
  /** Holds the internal error or the exceeded bound that has ended the run. */
  failure?: { readonly error: unknown };
}

/** This reply makes server-api.lua raise an error that `pcall` passes on. */
const END_OF_RUN: Reply = { status: 'the run is void' };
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
      runCommand: (words) => answerCall(run, words),
      callHost: (name, args) => bufferOf(hostFunctions[name]!(...args)),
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
    const result = engine.evalWithArgs('return __run_script()', keys.map(bufferOf), argv.map(bufferOf));
    if (run.failure !== undefined && !view.isVoid) throw run.failure.error;
    if (Array.isArray(result)) return fromLua(result.values());
    // A limit that a void run exceeds says nothing about the run on the real rows.
    if (view.isVoid) return null;
    // A script that fails keeps its writes, as in Redis. One that is cut off must not, since it has not chosen to end.
    throw new Error(`it has used up its ${limits.stepsMax} steps`);
  };
}

/**
 * Ends the run if a command throws. The library would pass the exception to the script as an error reply, and the
 * script would then keep a part of its writes.
 */
function answerCall(run: Run, words: Words): ReplyValue {
  try {
    if (run.failure === undefined) return toLua(replyOrEnd(run, words), run.respVersion);
  } catch (error) {
    run.failure = { error };
  }
  return toLua(END_OF_RUN, run.respVersion);
}

/**
 * Ends the run at a missing page. After a missing row, the run goes on only while it names further keys, and only
 * until it has found enough. So a script that goes through thousands of keys does not need a round trip for each.
 */
function replyOrEnd(run: Run, words: Words): Reply {
  const { view } = run;
  const { unread, pageMissCount } = view;
  const unreadCount = unread.size;
  const reply = runFromScript(view, words, run.isReadOnly);
  if (!view.isVoid) return reply;
  run.idleCallCount = unread.size > unreadCount ? 0 : run.idleCallCount + 1;
  const findsKeys = run.idleCallCount <= IDLE_CALLS_MAX && !view.hasFoundEnough;
  return findsKeys && view.pageMissCount === pageMissCount ? reply : END_OF_RUN;
}

/** Lua forgets the caller's line in `return shim(…)`. The source tells it if only one line has such a call. */
function lineOfTailCall(body: Bytes): string {
  const lines = body.split('\n');
  const candidates = lines.flatMap((line, index) => (/\breturn\s+[\w.:]*\(/.test(line) ? [index + 1] : []));
  if (lines.length === 1) return '1';
  return candidates.length === 1 ? String(candidates[0]) : '?';
}
