/**
 * Starts lua-redis-wasm, and installs the shims. The library has Valkey's Lua and its modules, but is compiled with
 * 32-bit integers and has a `redis` table of its own. The shims replace the functions in which it differs.
 */
import assert from 'node:assert';
import { type LuaEngine, type ReplyValue, load } from 'lua-redis-wasm';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Bytes, RespVersion } from '../resp/reply.ts';
import { ERRORS } from './shims/errors.ts';
import { INTEGERS } from './shims/integers.ts';
import { MESSAGE_PACK } from './shims/message-pack.ts';
import { RANDOM } from './shims/random.ts';
import { RUN_SCRIPT } from './shims/run-script.ts';
import { SERVER_API } from './shims/server-api.ts';
import { STRUCT } from './shims/struct.ts';
import { bytesOf } from './values.ts';

/** The shims call the host through these functions. */
export interface Host {
  readonly runCommand: (words: Bytes[]) => ReplyValue;
  readonly callHost: (name: string, args: Bytes[]) => ReplyValue;
  readonly onSetResp: (version: RespVersion) => void;
}

/** The parts form one chunk, so each sees the locals of those before it. */
const SHIMS = [
  'local runCommand, callHost = redis.pcall, redis.call',
  ERRORS,
  INTEGERS,
  STRUCT,
  MESSAGE_PACK,
  RANDOM,
  SERVER_API,
  RUN_SCRIPT,
].join('\n');
const SHIMMED_TABLES = ['_G', 'getmetatable(_G)', 'string', 'math', 'struct', 'cjson', 'cmsgpack', 'redis'];
/** The offset of the field `readonly` in Lua's `struct Table`. package.json pins the library's version for it. */
const READONLY_OFFSET_BYTES = 8;

export async function loadEngine(host: Host): Promise<LuaEngine> {
  const library = await load({ limits: { maxFuel: GATEWAY_LIMITS.scriptStepsMax } });
  const engine = library.create({
    redisPcall: (words) => host.runCommand(words.map(bytesOf)),
    redisCall: ([name, ...args]) => host.callHost(bytesOf(name!), args.map(bytesOf)),
    onSetResp: host.onSetResp,
    log: () => {},
  });
  for (const table of SHIMMED_TABLES) setReadonly(engine, table, false);
  const failure = engine.evalWithArgs("assert(loadstring(ARGV[1], '=shim'))()", [], [Buffer.from(SHIMS)]);
  assert(failure === null, `Lua's shims have failed: ${(failure as { err: Buffer } | null)?.err.toString()}`);
  for (const table of SHIMMED_TABLES) setReadonly(engine, table, true);
  return engine;
}

/** The library locks all global tables at its start, and has no call to unlock one. So this sets the flag in memory. */
function setReadonly(engine: LuaEngine, table: string, isReadonly: boolean): void {
  const address = engine.eval(`return tonumber(tostring(${table}):match('0x%x+'))`) as number;
  const memory = (engine as unknown as { exports: { HEAPU8: Uint8Array } }).exports.HEAPU8;
  const flagAddress = address + READONLY_OFFSET_BYTES;
  assert.equal(memory[flagAddress], Number(!isReadonly), 'lua-redis-wasm has changed the layout of a table');
  memory[flagAddress] = Number(isReadonly);
}
