/**
 * The main thread's handle on one worker thread of the store. The worker executes calls one by one, in order.
 */
import { extname, join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { DiskFullError, ShiplogError, isErrorCode, messageOf } from '../../base/errors.ts';
import { DamagedRowError, DamagedTableError } from '../table/check/table-damage.ts';
import {
  CLOSE_MESSAGE,
  type StepOf,
  type StoreCallMessage,
  type StoreCallName,
  type StoreCalls,
  type StoreReplyMessage,
  type StoreThreadData,
} from './store-calls.ts';

interface PendingCall {
  readonly resolve: (result: never) => void;
  readonly reject: (error: Error) => void;
  readonly onStep: ((step: never) => void) | undefined;
}

export class StoreThread {
  readonly #worker: Worker;
  readonly #pending = new Map<number, PendingCall>();
  #exited: Promise<void>;
  #lastId = 0;
  /** Rejects new calls, once the thread is closed or has crashed. */
  #ended: Error | undefined;

  /**
   * @param name the thread's purpose, for error messages.
   * @param isAwaited true if client requests wait for this thread. Otherwise it runs at a lower priority.
   */
  constructor(name: string, { isAwaited = false }: { readonly isAwaited?: boolean } = {}) {
    // The worker file has this file's extension: .ts in a checkout, .js in the compiled package.
    this.#worker = new Worker(join(import.meta.dirname, `sqlite-worker${extname(import.meta.filename)}`), {
      name: `store ${name}`,
      workerData: { isAwaited } satisfies StoreThreadData,
      // A flag of a program that embeds the node, such as --input-type or --import, could keep the thread
      // from starting.
      execArgv: [],
    });
    this.#worker.on('message', (reply: StoreReplyMessage) => this.#settle(reply));
    this.#worker.on('error', (error: unknown) =>
      this.#end(failure(`the store's ${name} thread crashed: ${messageOf(error)}`, error)),
    );
    this.#exited = new Promise((resolve) => {
      this.#worker.once('exit', (code) => {
        this.#end(failure(`the store's ${name} thread ended with code ${code}`));
        resolve();
      });
    });
  }

  /**
   * @throws DiskFullError if the disk is full. The call may then be retried.
   * @throws ShiplogError for any other failure.
   */
  call<Name extends StoreCallName>(
    name: Name,
    request: StoreCalls[Name]['request'],
    onStep?: (step: StepOf<Name>) => void,
  ): Promise<StoreCalls[Name]['result']> {
    return new Promise((resolve, reject) => {
      if (this.#ended !== undefined) {
        reject(this.#ended);
        return;
      }
      this.#lastId += 1;
      this.#pending.set(this.#lastId, { resolve, reject, onStep });
      this.#worker.postMessage({ id: this.#lastId, name, request } satisfies StoreCallMessage);
    });
  }

  /**
   * Lets the queued calls finish, then closes the connection and ends the thread. Safe to call repeatedly.
   */
  close(): Promise<void> {
    if (this.#ended === undefined) {
      this.#ended = failure(`the store is closed`);
      this.#worker.postMessage(CLOSE_MESSAGE);
    }
    return this.#exited;
  }

  /**
   * Rejects all calls and stops waiting for the thread, because the process is exiting. A running SQLite call
   * can't be interrupted, so the thread continues until it finishes or the process is gone.
   */
  abandon(): void {
    this.#end(new ShiplogError('stopping', 'this node is stopping; ask another one'));
    this.#exited = Promise.resolve();
    this.#worker.postMessage(CLOSE_MESSAGE);
  }

  #settle(reply: StoreReplyMessage): void {
    const call = this.#pending.get(reply.id);
    if (reply.outcome === 'running') return call?.onStep?.(reply.step as never);
    this.#pending.delete(reply.id);
    if (reply.outcome === 'done') call?.resolve(reply.result as never);
    else if (reply.outcome === 'damaged-row') call?.reject(new DamagedRowError(reply.key));
    else if (reply.outcome === 'damaged-table') call?.reject(new DamagedTableError(reply.reason));
    else call?.reject(errorOf(reply.code, reply.message));
  }

  #end(error: Error): void {
    this.#ended ??= error;
    for (const call of this.#pending.values()) call.reject(error);
    this.#pending.clear();
  }
}

export function errorOf(code: string, message: string, cause?: unknown): Error {
  if (code === 'disk-full') return new DiskFullError(message, { cause });
  if (isOutOfSpaceCode(code)) return new DiskFullError(`SQLite found no space: ${message}`, { cause });
  if (isErrorCode(code)) return new ShiplogError(code, message, { cause });
  return failure(`${message} (${code})`, cause);
}

/**
 * `SQLITE_IOERR_SHMSIZE` means that SQLite could not extend its `-shm` file, almost always for lack of space.
 */
function isOutOfSpaceCode(code: string): boolean {
  return code === 'SQLITE_FULL' || code === 'SQLITE_IOERR_SHMSIZE' || code === 'ENOSPC' || code === 'EDQUOT';
}

function failure(message: string, cause?: unknown): ShiplogError {
  return new ShiplogError('store-failed', message, { cause });
}
