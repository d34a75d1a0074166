/**
 * Starts the Lua engine, lua-redis-wasm. That library contains Valkey's Lua and its modules, but is compiled
 * with 32-bit integers and has its own `redis` table. The Lua files in shims/ replace the functions that
 * behave differently from Valkey's. This module calls the WebAssembly code directly (see abi.ts).
 */
import assert from 'node:assert';
import { hash } from 'node:crypto';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { LuaWasmModule } from 'lua-redis-wasm';
import { KIB, MIB } from '../../../base/limits.ts';
import { readWhole } from '../../../env/disk/disk.ts';
import { RealDisk } from '../../../env/disk/real-disk.ts';
import { loadPackage } from '../../../env/load-package.ts';
import type { Argv } from '../resp/argv.ts';
import type { Bytes, RespVersion } from '../resp/reply.ts';
import { type LuaValue, decodeValue, decodeWords, encodeWords } from './abi.ts';

/** The callbacks through which Lua code calls into JavaScript. They reply with `encodeValue`. */
export interface Host {
  readonly runCommand: (argv: Argv) => Bytes;
  readonly callHost: (nameAndArgs: Argv) => Bytes;
  readonly onSetResp: (version: RespVersion) => void;
}

export interface LuaLimits {
  readonly stepsMax: number;
  /**
   * The interpreter's total memory, including 2 MiB of stack. It must be a multiple of 8, and below 1,024.
   */
  readonly memoryMib: number;
}

/** Runs Lua code. After an exception, the engine is corrupt and must not be used again. */
export type LuaEngine = (source: Bytes, keys?: Argv, args?: Argv) => LuaValue;

/** The exports of the WebAssembly code. A *span* is the address of 8 bytes that hold an address and a length. */
interface Library {
  readonly memory: { readonly buffer: ArrayBuffer };
  alloc(sizeBytes: number): number;
  free_mem(address: number): void;
  set_limits(stepsMax: number, replyBytesMax: number, argumentBytesMax: number): void;
  set_compat(flags: number): void;
  init(): number;
  eval_with_args(resultSpan: number, ...sourceWordsAndKeyCount: number[]): void;
  _emscripten_stack_restore(stackPointer: number): void;
}

/** Node.js has this global, but TypeScript declares it only for browsers. */
declare const WebAssembly: {
  compile(wasm: Buffer): Promise<object>;
  Instance: new (compiled: object, imports: object) => { readonly exports: Library };
};

/** bin/build copies the Lua files of this folder to dist/. */
const SHIMS_DIRECTORY = join(import.meta.dirname, 'shims');
/** The global Lua tables whose functions install.lua replaces. */
const SHIMMED_TABLES = ['_G', 'getmetatable(_G)', 'string', 'math', 'struct', 'cjson', 'cmsgpack', 'redis'];
/**
 * The offset of the field `readonly` in Lua's `struct Table`. package.json pins lua-redis-wasm's version, so
 * that the offset can't change.
 */
const READONLY_OFFSET_BYTES = 8;
/** Enables the table `os` and the name `server`, as in Valkey 8. */
const VALKEY_FLAGS = 0b110;
const SPAN_BYTES = 8;
/**
 * Taken from Lua's memory. The library is linked with a 64 KiB stack, directly above its static data, and does
 * not check for overflow. A script needs 1.3 MiB at both of Lua's own limits: 200 nested C calls, and 8,000
 * values per C function. Only an error handler, which runs on top of the failed calls, can need more.
 */
const STACK_BYTES = 2 * MIB;
const STACK_ALIGNMENT_BYTES = 16;
/** A canary at the low end of the stack. It is larger than any C stack frame, so an overflow can't skip it. */
const GUARD = Buffer.alloc(4 * KIB, 0xa5);

export async function loadEngine(host: Host, { stepsMax, memoryMib }: LuaLimits): Promise<LuaEngine> {
  const copyIn = (bytes: Bytes): number => {
    const address = library.alloc(bytes.length);
    memory.write(bytes, address, 'latin1');
    return address;
  };
  // The library frees each reply.
  const reply = (span: number, bytes: Bytes): void => {
    memory.writeUInt32LE(copyIn(bytes), span);
    memory.writeUInt32LE(bytes.length, span + SPAN_BYTES / 2);
  };
  const library = await instantiate(memoryMib, {
    host_redis_pcall: (span, words) => reply(span, host.runCommand(decodeWords(memory, words))),
    host_redis_call: (span, words) => reply(span, host.callHost(decodeWords(memory, words))),
    host_sha1hex: (span, start, length) => reply(span, hash('sha1', memory.subarray(start, start + length))),
    host_redis_props: (span) => memory.fill(0, span, span + SPAN_BYTES),
    host_redis_setresp: (version) => host.onSetResp(version as RespVersion),
    host_redis_log: () => {},
    emscripten_resize_heap: () => {
      throw new Error(`it has used up Lua's ${memoryMib - STACK_BYTES / MIB} MiB of memory`);
    },
  });
  // The memory never grows, so this buffer is never detached.
  const memory: Buffer = Buffer.from(library.memory.buffer);
  const guard = enlargeStack(library, memory);
  const resultSpan = library.alloc(SPAN_BYTES);
  library.set_limits(stepsMax, 0, 0);
  library.set_compat(VALKEY_FLAGS);
  assert.equal(library.init(), 0, 'Lua has failed to start');
  const engine: LuaEngine = (source, keys = [], args = []) => {
    const words = encodeWords([...keys, ...args]);
    const input = copyIn(source + words);
    try {
      library.eval_with_args(
        resultSpan,
        input,
        source.length,
        input + source.length,
        words.length,
        keys.length,
      );
    } finally {
      // This deliberately hides a WebAssembly trap, because only this error names the cause.
      assert(GUARD.equals(guard), "it has overflowed Lua's C stack");
    }
    const result = memory.readUInt32LE(resultSpan);
    const value = result === 0 ? null : decodeValue(memory, result);
    library.free_mem(input);
    library.free_mem(result);
    return value;
  };
  await installShims(engine, memory);
  return engine;
}

/** Starts the WebAssembly code with Emscripten's runtime, whose imports `callbacks` extend or replace. */
async function instantiate(
  memoryMib: number,
  callbacks: Readonly<Record<string, (...args: [number, number, number]) => unknown>>,
): Promise<Library> {
  const wasm = await readWhole(new RealDisk(), fileURLToPath(LuaWasmModule.defaultWasmPath()));
  const compiled = await WebAssembly.compile(withMemory(wasm, memoryMib));
  const runtime = loadPackage(fileURLToPath(LuaWasmModule.defaultModulePath())) as {
    default: (options: object) => Promise<unknown>;
  };
  let library!: Library;
  await runtime.default({
    instantiateWasm(imports: { readonly env: object }, onInstance: (instance: unknown) => void): void {
      const env = { ...imports.env, ...callbacks };
      const instance = new WebAssembly.Instance(compiled, { env, wasi_snapshot_preview1: env });
      library = instance.exports;
      onInstance(instance);
    },
  });
  return library;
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

/** Switches to a new C stack, which is safe while no C function runs. Returns the place of its `GUARD`. */
function enlargeStack(library: Library, memory: Buffer): Buffer {
  const start = library.alloc(STACK_BYTES);
  const end = start + STACK_BYTES;
  // The stack grows downwards.
  library._emscripten_stack_restore(end - (end % STACK_ALIGNMENT_BYTES));
  return memory.subarray(start, start + GUARD.length).fill(GUARD);
}

async function installShims(engine: LuaEngine, memory: Buffer): Promise<void> {
  const disk = new RealDisk();
  const read = async (name: string): Promise<Bytes> =>
    (await readWhole(disk, join(SHIMS_DIRECTORY, name))).toString('latin1');
  const installer = await read('install.lua');
  const names = (await disk.list(SHIMS_DIRECTORY)).filter((name) => name.endsWith('.lua'));
  const sources = await Promise.all(names.map(read));

  for (const table of SHIMMED_TABLES) setReadonly(engine, memory, table, false);
  const failure = engine(installer, names, sources);
  assert(failure === null, `Lua's shims have failed: ${JSON.stringify(failure)}`);
  for (const table of SHIMMED_TABLES) setReadonly(engine, memory, table, true);
}

/**
 * Flips the read-only flag of a global Lua table in WebAssembly memory, because lua-redis-wasm has no API for
 * that. A copy of the table would not do: a script could modify it for later scripts, and `('%d'):format(n)`
 * would still use the original.
 */
function setReadonly(engine: LuaEngine, memory: Buffer, table: string, isReadonly: boolean): void {
  const address = engine(`return tonumber(tostring(${table}):match('0x%x+'))`) as number;
  const flagAddress = address + READONLY_OFFSET_BYTES;
  assert.equal(memory[flagAddress], Number(!isReadonly), 'lua-redis-wasm has changed the layout of a table');
  memory[flagAddress] = Number(isReadonly);
}
