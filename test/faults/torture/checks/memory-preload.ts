/** Loaded before a node. On SIGURG, the node collects its garbage and adds a line to its log (see live-memory.ts). */
import { getHeapStatistics } from 'node:v8';
import { isMainThread } from 'node:worker_threads';

if (isMainThread) {
  process.on('SIGURG', () => {
    // The second collection waits until the first has freed its buffers.
    gc!();
    gc!();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    const memory = { liveBytes: heapUsed + arrayBuffers, heapBytes: getHeapStatistics().total_physical_size };
    process.stderr.write(`${JSON.stringify(memory)}\n`);
  });
}
