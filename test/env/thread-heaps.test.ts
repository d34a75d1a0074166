import { execFileSync } from 'node:child_process';
import { expect } from 'chai';
import { GIB, MIB } from '../../lib/base/limits.ts';

/** V8's flags belong to the whole process, so this starts another. */
function threadHeapLimitAt(limitBytes: number): number {
  const program = `
    const { shrinkThreadHeaps } = await import('${import.meta.resolve('../../lib/env/thread-heaps.ts')}');
    const { Worker } = await import('node:worker_threads');
    shrinkThreadHeaps(${limitBytes});
    new Worker('console.log(String(require("v8").getHeapStatistics().heap_size_limit))', { eval: true, execArgv: [] });`;
  const args = ['--max-semi-space-size=8', '--input-type=module', '--eval', program];
  return Number(execFileSync(process.execPath, args, { encoding: 'utf8' }));
}

describe("a worker thread's heap", () => {
  it('has smaller semi-spaces in a small memory', () => {
    expect(threadHeapLimitAt(GIB) - threadHeapLimitAt(512 * MIB)).to.equal(3 * 6 * MIB);
  });
});
