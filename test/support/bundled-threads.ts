/**
 * For nodes and stores within a test: their threads, too, start from the bundle
 * (bundled-program.ts), in two thirds of the processor time.
 */
import { syncBuiltinESMExports } from 'node:module';
import { basename, join } from 'node:path';
import workerThreads, { type WorkerOptions } from 'node:worker_threads';
import { PROGRAM_DIRECTORY } from './program.ts';

const SOURCES = ['storage/sqlite/sqlite-worker.ts', 'redis/evaluator/run/script-worker.ts'];
const BUNDLES = new Map<string | URL, string>(
  SOURCES.map((path) => [
    join(import.meta.dirname, '../../lib', path),
    join(PROGRAM_DIRECTORY, 'lib/cli', basename(path)),
  ]),
);

workerThreads.Worker = class extends workerThreads.Worker {
  constructor(file: string | URL, options?: WorkerOptions) {
    super(BUNDLES.get(file) ?? file, options);
  }
};
syncBuiltinESMExports();
