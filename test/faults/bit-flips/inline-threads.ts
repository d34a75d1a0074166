/**
 * Runs the store's worker threads on the calling thread. A node with its exports starts six of them, which would take
 * ten times as long as the rest of a round. Each still has its own connection, and gets its calls through a port.
 */
import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { compileFunction } from 'node:vm';
import workerThreads, { MessageChannel } from 'node:worker_threads';
import { transformSync } from 'esbuild';
import { stub } from 'sinon';
import type { StoreThreadData } from '../../../lib/storage/sqlite/store-calls.ts';

const SOURCE = join(import.meta.dirname, '../../../lib/storage/sqlite/sqlite-worker.ts');
/** Any other thread would lower the priority of this one. */
const WORKER_DATA: StoreThreadData = { isAwaited: true };

export function inlineStoreThreads(): Disposable {
  // An ES module runs only once, so the worker's file becomes a function.
  const { code } = transformSync(readFileSync(SOURCE, 'utf8'), { loader: 'ts', format: 'cjs' });
  const run = compileFunction(code, ['require'], { filename: SOURCE }) as (require: unknown) => void;
  const require = createRequire(SOURCE);
  const worker = stub(workerThreads, 'Worker').value(
    class extends EventEmitter {
      readonly #channel = new MessageChannel();

      constructor() {
        super();
        const { port1, port2: parentPort } = this.#channel;
        port1.on('message', (message) => this.emit('message', message));
        port1.on('close', () => this.emit('exit', 0));
        const threads = { parentPort, workerData: WORKER_DATA };
        run((name: string): unknown => (name === 'node:worker_threads' ? threads : require(name)));
      }

      postMessage(message: unknown): void {
        this.#channel.port1.postMessage(message);
      }
    },
  );
  syncBuiltinESMExports();
  return {
    [Symbol.dispose]: () => {
      worker.restore();
      syncBuiltinESMExports();
    },
  };
}
