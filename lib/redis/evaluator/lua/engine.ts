/**
 * Starts the Lua engine, lua-redis-wasm. That library contains Valkey's Lua and its modules, but is compiled
 * with 32-bit integers and has its own `redis` table. The Lua files in shims/ replace the functions that
 * behave differently from Valkey's.
 */
import assert from 'node:assert';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type LuaEngine, LuaWasmModule, type ReplyValue, load } from 'lua-redis-wasm';
import { readWhole } from '../../../env/disk/disk.ts';
import { RealDisk } from '../../../env/disk/real-disk.ts';
import type { Bytes, RespVersion } from '../resp/reply.ts';
import { bytesOf } from './values.ts';

/** The callbacks through which Lua code calls into JavaScript. */
export interface Host {
  readonly runCommand: (argv: Bytes[]) => ReplyValue;
  readonly callHost: (name: string, args: Bytes[]) => ReplyValue;
  readonly onSetResp: (version: RespVersion) => void;
}

export interface LuaLimits {
  readonly stepsMax: number;
  /**
   * The interpreter's total memory, including 2 MiB of stack. It must be a multiple of 8, and below 1,024.
   */
  readonly memoryMib: number;
}

/** bin/build copies the Lua files of this folder to dist/. */
const SHIMS_DIRECTORY = join(import.meta.dirname, 'shims');
const LARGE_STACK_MODULE = join(SHIMS_DIRECTORY, `large-stack${extname(import.meta.filename)}`);
/** The global Lua tables whose functions install.lua replaces. */
const SHIMMED_TABLES = ['_G', 'getmetatable(_G)', 'string', 'math', 'struct', 'cjson', 'cmsgpack', 'redis'];
/**
 * The offset of the field `readonly` in Lua's `struct Table`. package.json pins lua-redis-wasm's version, so
 * that the offset can't change.
 */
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
    redisPcall: (argv) => host.runCommand(argv.map(bytesOf)),
    redisCall: ([name, ...args]) => host.callHost(bytesOf(name!), args.map(bytesOf)),
    onSetResp: host.onSetResp,
    log: () => {},
  });
  await installShims(engine);
  return engine;
}

/** Patches the memory size in the WebAssembly binary, which lua-redis-wasm fixes at 64 MiB. */
function withMemory(wasm: Buffer, memoryMib: number): Buffer {
  // Builds the bytes with which a WebAssembly binary declares a fixed memory size: the section id (5), the
  // section's length (6), the number of memories (1), "has a maximum" (1), the minimum and the maximum.
  // Both sizes count 64 KiB pages. In LEB128, the bytes `0x80, n` mean 128 * n pages, or 8 * n MiB.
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
 * Flips the read-only flag of a global Lua table in WebAssembly memory, because lua-redis-wasm has no API for
 * that. A copy of the table would not do: a script could modify it for later scripts, and `('%d'):format(n)`
 * would still use the original.
 */
function setReadonly(engine: LuaEngine, table: string, isReadonly: boolean): void {
  const address = engine.eval(`return tonumber(tostring(${table}):match('0x%x+'))`) as number;
  const memory = (engine as unknown as { exports: { HEAPU8: Uint8Array } }).exports.HEAPU8;
  const flagAddress = address + READONLY_OFFSET_BYTES;
  assert.equal(memory[flagAddress], Number(!isReadonly), 'lua-redis-wasm has changed the layout of a table');
  memory[flagAddress] = Number(isReadonly);
}
