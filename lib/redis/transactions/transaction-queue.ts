/**
 * Runs the transactions of one database: it reads their keys, evaluates them, and writes one batch on the
 * condition that the keys are unchanged. If one has changed, it starts over.
 *
 * Transactions on the same key would spoil each other's attempts. So they wait in line, and then form a group that
 * shares one read and one batch.
 */
import { isShiplogError } from '../../base/coded-error.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Words } from '../resp/command-parser.ts';
import type { Bytes } from '../resp/reply.ts';
import { nameOf } from '../commands/command.ts';
import type { Environment } from '../../env/environment.ts';
import { sleep } from '../../env/time/clock.ts';
import { keysOfCommand } from '../commands/data-commands.ts';
import type { ScriptThread } from '../lua/script-thread.ts';
import type { Database } from '../store/database.ts';
import {
  type Evaluation,
  Overtaxed,
  type Transaction,
  type TransactionResult,
  evaluate,
} from './evaluate.ts';

export interface TransactionQueueParts extends Pick<Environment, 'clock' | 'random'> {
  readonly scriptThread: ScriptThread;
  /** Logs a message, unless it was logged before. */
  readonly warnOnce: (message: string) => void;
}

interface Job extends PromiseWithResolvers<TransactionResult> {
  readonly transaction: Transaction;
  readonly keys: Words;
  readonly attemptsMax: number;
}

const GROUP_JOBS_MAX = 256;
const PAUSE_MS_MAX = 10;

export class TransactionQueue {
  readonly #database: Database;
  readonly #parts: TransactionQueueParts;
  /** The jobs that run or wait, for each of their keys, in the order of their arrival. */
  readonly #lines = new Map<Bytes, Job[]>();

  constructor(database: Database, parts: TransactionQueueParts) {
    this.#database = database;
    this.#parts = parts;
  }

  isBusy(key: Bytes): boolean {
    return this.#lines.has(key);
  }

  /** @throws Overtaxed; the errors of the client. */
  execute(
    transaction: Transaction,
    attemptsMax: number = GATEWAY_LIMITS.attemptsMax,
  ): Promise<TransactionResult> {
    const { commands, watched } = transaction;
    const keys = [...new Set([...commands.flatMap(keysOfCommand), ...(watched?.keys() ?? [])])];
    const job = { transaction, keys, attemptsMax, ...Promise.withResolvers<TransactionResult>() };
    for (const key of keys) {
      if (!this.#lines.has(key)) this.#lines.set(key, []);
      this.#lines.get(key)!.push(job);
    }
    this.#startIfFirst(job);
    return job.promise;
  }

  /** Starts a job that is first in all its lines, together with the jobs that wait only for it or for each other. */
  #startIfFirst(first: Job): void {
    const group = new Set<Job>();
    const takenCounts = new Map<Bytes, number>();
    const nextFor = (key: Bytes): Job | undefined => this.#lines.get(key)![takenCounts.get(key) ?? 0];
    const candidates = [first];
    for (const job of candidates) {
      if (group.size === GROUP_JOBS_MAX || !job.keys.every((key) => nextFor(key) === job)) continue;
      group.add(job);
      for (const key of job.keys) takenCounts.set(key, (takenCounts.get(key) ?? 0) + 1);
      candidates.push(...new Set(job.keys.flatMap((key) => nextFor(key) ?? [])));
    }
    if (group.size > 0) void this.#settle([...group]).then(() => this.#release(takenCounts));
  }

  /** Takes a finished group out of its lines. */
  #release(takenCounts: ReadonlyMap<Bytes, number>): void {
    const heads = new Set<Job>();
    for (const [key, count] of takenCounts) {
      const line = this.#lines.get(key)!;
      line.splice(0, count);
      if (line.length === 0) this.#lines.delete(key);
      else heads.add(line[0]!);
    }
    for (const job of heads) this.#startIfFirst(job);
  }

  /** Never rejects. A group that is too much is halved, so that only the job at fault fails. */
  async #settle(jobs: readonly Job[]): Promise<void> {
    try {
      const { results, refusals } = await this.#commit(jobs);
      for (const refusal of refusals) this.#parts.warnOnce(refusal);
      for (const [index, job] of jobs.entries()) job.resolve(results[index]);
    } catch (error) {
      if (jobs.length > 1 && (error instanceof Overtaxed || isShiplogError(error, 'quota-exceeded'))) {
        await this.#settle(jobs.slice(0, jobs.length >> 1));
        await this.#settle(jobs.slice(jobs.length >> 1));
      } else {
        for (const job of jobs) job.reject(error);
      }
    }
  }

  async #commit(jobs: readonly Job[]): Promise<Evaluation> {
    const { clock, random, scriptThread } = this.#parts;
    const transactions = jobs.map(({ transaction }) => transaction);
    const hasScript = transactions.some(({ commands }) => commands.some((words) => nameOf(words) === 'eval'));
    const attemptsMax = Math.max(...jobs.map((job) => job.attemptsMax));
    // Without a script, a first run on no rows is cheap. It shows which keys are read, and not only written.
    const wanted = new Set(
      jobs.flatMap(({ keys, transaction }) => (hasScript || transaction.watched?.size ? keys : [])),
    );
    for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
      const rows = await this.#database.read([...wanted]);
      const evaluation = hasScript
        ? await scriptThread.evaluate(transactions, rows)
        : evaluate(transactions, rows);
      for (const key of evaluation.reads) wanted.add(key);
      if (wanted.size > rows.items.size) continue;
      if (await this.#database.commit(rows, evaluation)) return evaluation;
      await sleep(clock, random.uniform() * Math.min(attempt, PAUSE_MS_MAX));
    }
    throw new Overtaxed(
      `TRYAGAIN nothing was written: the keys changed during each of ${attemptsMax} attempts`,
    );
  }
}
