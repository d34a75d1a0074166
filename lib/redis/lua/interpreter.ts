/** Runs Lua 5.1 on a view. No other module knows the library that does so. */
import { LuaWasmEngine, type ReplyValue } from 'lua-redis-wasm';
import { GATEWAY_LIMITS } from '../limits.ts';
import { type Bytes, type Reply, isErrorReply } from '../resp/reply.ts';
import type { Interpreter, View } from '../transactions/view.ts';
import { onlyCompiled } from './script-cache.ts';
import { runFromScript } from './script-calls.ts';

const REDIS_PROPERTIES = {
  REDIS_VERSION: { value: '7.2.4' },
  REDIS_VERSION_NUM: { value: 0x070204 },
  replicate_commands: { returns: true },
};

export async function loadInterpreter(): Promise<Interpreter> {
  let currentView: View;
  const call = (args: Buffer[]): ReplyValue => toLua(runFromScript(currentView, args.map(bytesOf)));
  const engine = await LuaWasmEngine.create({
    host: { redisCall: call, redisPcall: call, log: () => {} },
    limits: { maxFuel: GATEWAY_LIMITS.scriptStepsMax },
    redisProps: REDIS_PROPERTIES,
  });
  return (view, { source, keys, args }) => {
    currentView = view;
    const reply = fromLua(engine.evalWithArgs(bufferOf(source), keys.map(bufferOf), args.map(bufferOf)));
    if (!isErrorReply(reply)) return reply;
    // A script that fails keeps its writes, as in Redis. One that is cut off must not, since it has not chosen to end.
    if (/fuel limit|not enough memory/.test(reply.error)) {
      throw new Error(`it has used up its memory or its ${GATEWAY_LIMITS.scriptStepsMax} steps`);
    }
    // The library reports a syntax error like any other.
    const compiled = engine.eval(bufferOf(onlyCompiled(source))) as { err: Buffer } | null;
    return compiled === null
      ? reply
      : { error: `ERR Error compiling script (new function): ${bytesOf(compiled.err)}` };
  };
}

/** Commands on a view give only the replies of RESP2. */
function toLua(reply: Reply): ReplyValue {
  if (typeof reply === 'string') return bufferOf(reply);
  if (typeof reply !== 'object' || reply === null) return reply;
  if (Array.isArray(reply)) return reply.map(toLua);
  if ('error' in reply) return { err: bufferOf(reply.error) };
  return 'status' in reply ? { ok: bufferOf(reply.status) } : null;
}

function fromLua(value: ReplyValue): Reply {
  if (typeof value !== 'object' || value === null) return value;
  if (Buffer.isBuffer(value)) return bytesOf(value);
  if (Array.isArray(value)) return value.map(fromLua);
  if ('ok' in value) return { status: bytesOf(value.ok) };
  if ('err' in value) return { error: errorTextOf(value) };
  if ('map' in value) return { map: value.map.map(([key, item]) => [fromLua(key), fromLua(item)]) };
  if ('set' in value) return value.set.map(fromLua);
  if ('double' in value) return value;
  return bytesOf('big_number' in value ? value.big_number : value.verbatim_string.string);
}

function errorTextOf({ err, code, meta }: Extract<ReplyValue, { err: Buffer }>): Bytes {
  const start = code === undefined ? '' : `${bytesOf(code)} `;
  if (meta === undefined) return start + bytesOf(err);
  const { kind = '', name, line } = meta;
  const messages: Readonly<Record<string, string>> = {
    'global-read': `user_script:${line}: Script attempted to access nonexistent global variable '${name}'`,
    'command-arg-type': 'Command arguments must be strings or integers',
  };
  return `${start}${messages[kind] ?? bytesOf(err)} script: on @user_script:${line}.`;
}

function bytesOf(buffer: Buffer): Bytes {
  return buffer.toString('latin1');
}

function bufferOf(bytes: Bytes): Buffer {
  return Buffer.from(bytes, 'latin1');
}
