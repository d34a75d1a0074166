/**
 * Measures a node's memory after a garbage collection. The plain resident size says little about a leak: V8
 * resizes the young generation between 1 and 16 MiB, and lets garbage add up to 65 % to the old generation.
 */
import type { NodeProcess } from '../../../support/node-process.ts';
import { within } from '../rig/within.ts';
import type { MemorySample } from './leak-check.ts';
import { ownBytes } from './process-memory.ts';

const PRELOAD = new URL('memory-preload.ts', import.meta.url);
const REPORT_TIMEOUT_MS = 60_000;

/** Returns the environment for nodes that `sampleMemory` can measure. */
export function withMemoryReports(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const options = `${environment['NODE_OPTIONS'] ?? ''} --expose-gc --import=${PRELOAD.href}`;
  return { ...environment, NODE_OPTIONS: options };
}

export async function sampleMemory(node: NodeProcess): Promise<MemorySample> {
  const { log } = await node.status();
  const reports = (): readonly string[] => node.stderr.match(/\{"liveBytes":.*?\}/g) ?? [];
  const countBefore = reports().length;
  process.kill(node.pid, 'SIGURG');
  if (!(await within(REPORT_TIMEOUT_MS, () => reports().length > countBefore))) {
    throw new Error(`${node.url} did not report its memory within ${REPORT_TIMEOUT_MS} ms`);
  }
  const { liveBytes, heapBytes } = JSON.parse(reports().at(-1)!) as { liveBytes: number; heapBytes: number };
  return {
    atMs: performance.now(),
    liveBytes,
    otherBytes: ownBytes(node.pid) - heapBytes,
    segmentCount: log.segments,
  };
}
