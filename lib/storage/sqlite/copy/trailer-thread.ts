/**
 * Hashes a snapshot in its own thread, just behind the scan of its pages. Without SHA instructions in the processor,
 * the hash takes two thirds as long as the scan.
 */
import { once } from 'node:events';
import { extname, join } from 'node:path';
import { Worker } from 'node:worker_threads';

export class TrailerThread {
  readonly #worker: Worker;
  readonly #answer: Promise<unknown[]>;

  constructor(path: string) {
    const file = join(import.meta.dirname, `trailer-worker${extname(import.meta.filename)}`);
    this.#worker = new Worker(file, { name: 'store trailer', workerData: path, execArgv: [] });
    this.#answer = once(this.#worker, 'message');
    // `append` reports a failure.
    this.#answer.catch(() => {});
  }

  /** Call this when the file's first `finalBytes` will not change any more. */
  advance(finalBytes: number): void {
    this.#worker.postMessage(finalBytes);
  }

  /** Does what `appendTrailer` does. */
  async append(): Promise<string> {
    this.#worker.postMessage('append');
    const [sha256] = await this.#answer;
    return sha256 as string;
  }

  async close(): Promise<void> {
    await this.#worker.terminate();
  }
}
