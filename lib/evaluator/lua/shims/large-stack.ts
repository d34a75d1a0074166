/**
 * Gives lua-redis-wasm a C stack that is large enough for Lua's limits on recursion. The library imports this module in place
 * of Emscripten's, through its option `modulePath`.
 *
 * The library is linked with a stack of 64 KiB, right above its static data, and nothing checks for an
 * overflow. About 500 levels of JSON fill it, or 45 nested calls of `gsub`. Deeper calls overwrite that data,
 * so the interpreter hangs, traps or goes on damaged. Lua's own limits assume the megabytes of a native stack.
 *
 * The memory can't grow either. This module replaces Emscripten's abort at its end by an error that names the limit.
 */
import { LuaWasmModule } from 'lua-redis-wasm';
import { KIB, MIB } from '../../../base/limits.ts';

/**
 * Lua stops at 200 nested C calls, and at 8,000 values of one C function. Both at once take 1.3 MiB. Only error
 * handlers can go deeper, because they run on top of the failed call. The stack is part of Lua's memory.
 */
const STACK_BYTES = 2 * MIB;
const STACK_ALIGNMENT_BYTES = 16;
/** The stack's lowest bytes. They are more than any C function's frame, so an overflow can't skip them. */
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
  // Only the instance has the function that sets the stack pointer, and the module does not expose it.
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
  // No C function is running, so the old stack holds nothing. A stack grows down from its end.
  const start = module._alloc(STACK_BYTES);
  const end = start + STACK_BYTES;
  instance.exports._emscripten_stack_restore(end - (end % STACK_ALIGNMENT_BYTES));
  // The memory never grows, so this view stays valid.
  const guard = module.HEAPU8.subarray(start, start + GUARD.length);
  guard.set(GUARD);
  checkAfterScripts(module, () => {
    if (!GUARD.equals(guard)) throw new Error("it has overflowed Lua's C stack");
    // The library turns the error into an error reply if it occurs while a script calls a command.
    if (isOutOfMemory) throw outOfMemory(module);
  });
  return module;
}

function outOfMemory({ HEAPU8 }: EmscriptenModule): Error {
  return new Error(`it has used up Lua's ${(HEAPU8.length - STACK_BYTES) / MIB} MiB of memory`);
}

/** Lets `check` throw after each script, so that no other runs in a damaged interpreter. */
function checkAfterScripts(module: EmscriptenModule, check: () => void): void {
  const evaluate = module._eval_with_args;
  const guarded = (...args: number[]): unknown => {
    try {
      return evaluate(...args);
    } finally {
      // This error also replaces a trap, whose cause it names.
      check();
    }
  };
  // The library chooses the calling convention by the number of parameters.
  module._eval_with_args = Object.defineProperty(guarded, 'length', { value: evaluate.length });
}
