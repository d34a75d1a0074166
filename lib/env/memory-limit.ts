import { totalmem } from 'node:os';
import { LIMITS, MIB } from '../base/limits.ts';
import { cgroupLimitBytes } from './cgroup-limit.ts';

/** The factor by which a node shrinks its caches and its backlog, so that they fit into a small memory. */
export type MemoryScale = 1 | 0.5 | 0.25;

/** This is somewhat less than 1 GiB, of which a machine's kernel takes a part. */
const AMPLE_BYTES = 900 * MIB;
/** Threads and heaps do not shrink, and the table needs some page cache too. */
const MODERATE_BYTES = 640 * MIB;
/** Besides its row cache, a node may need this much for a full backlog, a large table's hints, and its threads. */
const NODE_BYTES = 960 * MIB;

/** The memory of the machine, or of the process's container, systemd unit or slice if that is less. */
export function memoryLimitBytes(): number {
  return Math.min(process.constrainedMemory() || Infinity, cgroupLimitBytes(), totalmem());
}

export function memoryScale(limitBytes = memoryLimitBytes()): MemoryScale {
  return limitBytes >= AMPLE_BYTES ? 1 : limitBytes >= MODERATE_BYTES ? 0.5 : 0.25;
}

/** The size of the row cache in a process that is not only a node. */
export function smallCacheBytes(limitBytes = memoryLimitBytes()): number {
  return LIMITS.smallCacheBytes * memoryScale(limitBytes);
}

/** A quarter of the memory, as far as the rest of the node leaves that. */
export function defaultCacheBytes(limitBytes = memoryLimitBytes()): number {
  const shareBytes = Math.min(limitBytes / 4, limitBytes - NODE_BYTES, LIMITS.cacheBytesMax);
  return Math.max(Math.floor(shareBytes / MIB) * MIB, smallCacheBytes(limitBytes));
}
