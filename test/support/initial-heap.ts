/**
 * The runner starts mocha with a large heap, because a heap that grows from its default size needs many full
 * collections. Mocha then loads this module, which resets the flags for the threads that tests start. Those keep
 * their usual heaps, and V8 would reject their cached code under other flags.
 */
import { setFlagsFromString } from 'node:v8';

const SIZES_MIB = { 'initial-old-space-size': 512, 'min-semi-space-size': 32 };

export const INITIAL_HEAP_FLAGS = Object.entries(SIZES_MIB).map(([name, size]) => `--${name}=${size}`);

for (const name of Object.keys(SIZES_MIB)) setFlagsFromString(`--${name}=0`);
