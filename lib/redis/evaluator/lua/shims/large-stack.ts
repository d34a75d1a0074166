/**
 * Gives lua-redis-wasm a C stack that is large enough for Lua's recursion limits. The library imports this
 * module instead of Emscripten's, through its option `modulePath`.
 *
 * The library is linked with a 64 KiB stack, directly above its static data, and does not check for overflow.
 * About 500 levels of nested JSON fill that stack, as do 45 nested calls of `gsub`. Deeper calls overwrite
 * the static data, so the interpreter hangs, traps or continues with corrupt state. Lua's own limits assume a
 * native stack of several megabytes.
 *
 * The library's memory can't grow either. When it runs out, this module throws an error that states the
 * limit, instead of letting Emscripten abort.
 */
import { LuaWasmModule } from 'lua-redis-wasm';
import { KIB, MIB } from '../../../../base/limits.ts';

/**
 * Taken from Lua's memory. A script needs 1.3 MiB at both of Lua's own limits: 200 nested C calls, and 8,000
 * values per C function. Only an error handler, which runs on top of the failed calls, can need more.
 */
const STACK_BYTES = 2 * MIB;
const STACK_ALIGNMENT_BYTES = 16;
/**
 * A canary at the low end of the stack. It is larger than any C stack frame, so an overflow can't skip it.
 */
const GUARD = Buffer.alloc(4 * KIB, 0xa5);

interface Instance {
  readonly exports: { readonly _emscripten_stack_restore: (stackPointer: number) => void };
}

interface EmscriptenOptions {
  instantiateWasm(
    imports: { readonly env: Record<string, unknown> },
    onInstance: (instance: Instance, module: unknown) => void,
  ): unknown;
}

interface EmscriptenModule {
  readonly HEAPU8: Uint8Array;
  _alloc(sizeBytes: number): number;
  _eval_with_args: (...args: number[]) => unknown;
}

type CreateModule = (options: EmscriptenOptions) => Promise<EmscriptenModule>;

export default async function createModule(options: EmscriptenOptions): Promise<EmscriptenModule> {
  const original = (await import(LuaWasmModule.defaultModulePath())) as {
    default: CreateModule;
  };
  // Only the WebAssembly instance exposes the function that sets the stack pointer.
  let instance!: Instance;
  let isOutOfMemory = false;
  const refuseGrowth = (): never => {
    isOutOfMemory = true;
    throw outOfMemory(module);
  };
  const module: EmscriptenModule = await original.default({
    ...options,
    instantiateWasm: (imports, onInstance) => {
      imports.env['emscripten_resize_heap'] = refuseGrowth;
      return options.instantiateWasm(imports, (created, compiled) => {
        instance = created;
        onInstance(created, compiled);
      });
    },
  });
  // Switching stacks is safe while no C function runs. The stack grows downwards.
  const start = module._alloc(STACK_BYTES);
  const end = start + STACK_BYTES;
  instance.exports._emscripten_stack_restore(end - (end % STACK_ALIGNMENT_BYTES));
  // The WebAssembly memory never grows, so this subarray is never detached.
  const guard = module.HEAPU8.subarray(start, start + GUARD.length);
  guard.set(GUARD);
  checkAfterScripts(module, () => {
    if (!GUARD.equals(guard)) throw new Error("it has overflowed Lua's C stack");
    // During a `redis.call`, lua-redis-wasm turns this exception into an error reply, so throw it again.
    if (isOutOfMemory) throw outOfMemory(module);
  });
  return module;
}

function outOfMemory({ HEAPU8 }: EmscriptenModule): Error {
  return new Error(`it has used up Lua's ${(HEAPU8.length - STACK_BYTES) / MIB} MiB of memory`);
}

/** Calls `check` after each script. It must throw if the interpreter is corrupt, to prevent its reuse. */
function checkAfterScripts(module: EmscriptenModule, check: () => void): void {
  const evaluate = module._eval_with_args;
  const guarded = (...args: number[]): unknown => {
    try {
      return evaluate(...args);
    } finally {
      // An error from `check` deliberately hides a WebAssembly trap, because only it names the cause.
      check();
    }
  };
  // Preserve the function's `length`, from which lua-redis-wasm chooses the calling convention.
  module._eval_with_args = Object.defineProperty(guarded, 'length', { value: evaluate.length });
}
