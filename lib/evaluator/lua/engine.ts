/**
 * Starts lua-redis-wasm, and installs the shims. The library has Valkey's Lua and its modules, but is compiled with
 * 32-bit integers and has a `redis` table of its own. The shims replace the functions in which it differs.
 */
import assert from 'node:assert';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type LuaEngine, LuaWasmModule, type ReplyValue, load } from 'lua-redis-wasm';
import { readWhole } from '../../env/disk/disk.ts';
import { RealDisk } from '../../env/disk/real-disk.ts';
import type { Bytes, RespVersion } from '../resp/reply.ts';
import { bytesOf } from './values.ts';

/** The shims call the host through these functions. */
export interface Host {
  readonly runCommand: (words: Bytes[]) => ReplyValue;
  readonly callHost: (name: string, args: Bytes[]) => ReplyValue;
  readonly onSetResp: (version: RespVersion) => void;
}

export interface LuaLimits {
  readonly stepsMax: number;
  /** This is a multiple of 8 below 1,024. Lua's stack takes 2 MiB of it. */
  readonly memoryMib: number;
}

/** bin/build copies the Lua files of this folder to dist/. */
const SHIMS_DIRECTORY = join(import.meta.dirname, 'shims');
const LARGE_STACK_MODULE = join(SHIMS_DIRECTORY, `large-stack${extname(import.meta.filename)}`);
/** The tables that install.lua changes. */
const SHIMMED_TABLES = ['_G', 'getmetatable(_G)', 'string', 'math', 'struct', 'cjson', 'cmsgpack', 'redis'];
/** The offset of the field `readonly` in Lua's `struct Table`. package.json pins the library's version for it. */
const READONLY_OFFSET_BYTES = 8;

export async function loadEngine(host: Host, { stepsMax, memoryMib }: LuaLimits): Promise<LuaEngine> {
  const library = await load({
    wasmBytes: withMemory(
      await readWhole(new RealDisk(), fileURLToPath(LuaWasmModule.defaultWasmPath())),
      memoryMib,
    ),
    modulePath: LARGE_STACK_MODULE,
    limits: { maxFuel: stepsMax },
  });
  const engine = library.create({
    redisPcall: (words) => host.runCommand(words.map(bytesOf)),
    redisCall: ([name, ...args]) => host.callHost(bytesOf(name!), args.map(bytesOf)),
    onSetResp: host.onSetResp,
    log: () => {},
  });
  await installShims(engine);
  return engine;
}

/** The library's memory has a fixed size of 64 MiB. This function changes that size in its binary. */
function withMemory(wasm: Buffer, memoryMib: number): Buffer {
  // The section has an id, a length, the count of memories, a flag for a maximum, and two sizes in LEB128.
  const sectionOf = (mib: number): Buffer => Buffer.of(5, 6, 1, 1, 0x80, mib / 8, 0x80, mib / 8);
  const start = wasm.indexOf(sectionOf(64));
  assert(start > 0, 'lua-redis-wasm has changed its memory');
  sectionOf(memoryMib).copy(wasm, start);
  return wasm;
}

async function installShims(engine: LuaEngine): Promise<void> {
  const disk = new RealDisk();
  const read = (name: string): Promise<Buffer> => readWhole(disk, join(SHIMS_DIRECTORY, name));
  const installer = await read('install.lua');
  const names = (await disk.list(SHIMS_DIRECTORY)).filter((name) => name.endsWith('.lua'));
  const sources = await Promise.all(names.map(read));

  for (const table of SHIMMED_TABLES) setReadonly(engine, table, false);
  const failure = engine.evalWithArgs(installer, names, sources);
  assert(failure === null, `Lua's shims have failed: ${(failure as { err: Buffer } | null)?.err.toString()}`);
  for (const table of SHIMMED_TABLES) setReadonly(engine, table, true);
}

/**
 * The library locks all global tables before it runs any Lua of ours, and has no call to unlock one. So this
 * sets the flag in memory. Copies of the tables in a script's own environment would not do: a script could
 * change them for the next one, and `('%d'):format(n)` would still find the library's `string`.
 */
function setReadonly(engine: LuaEngine, table: string, isReadonly: boolean): void {
  const address = engine.eval(`return tonumber(tostring(${table}):match('0x%x+'))`) as number;
  const memory = (engine as unknown as { exports: { HEAPU8: Uint8Array } }).exports.HEAPU8;
  const flagAddress = address + READONLY_OFFSET_BYTES;
  assert.equal(memory[flagAddress], Number(!isReadonly), 'lua-redis-wasm has changed the layout of a table');
  memory[flagAddress] = Number(isReadonly);
}
