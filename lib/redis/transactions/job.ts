import { assert } from '../../base/errors.ts';
import { OutcomeUnknown } from '../../client/index.ts';
import type { Caller } from '../caller.ts';
import type { BlindWrite } from '../../evaluator/commands/blind-writes.ts';
import { argumentsOf, keysOf, mayWriteAnyKey, nameOf } from '../../evaluator/commands/command.ts';
import { COLLECTION_COMMANDS, dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import { mayBePartOfFill } from '../../evaluator/commands/fill-commands.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { Database } from '../store/database.ts';
import type { KeyLayout } from '../../evaluator/stored/key-layout.ts';
import type { Transaction, TransactionResult } from '../../evaluator/run/evaluate.ts';
import { type QueueRole, type Take, sharedRoleOf } from '../../protocol/redis-document.ts';
import type { QueuedJob } from './key-queues.ts';

/** A transaction on its way through the queue. */
export class Job implements QueuedJob {
  readonly transaction: Transaction;
  readonly database: Database;
  readonly caller: Caller;
  readonly role: QueueRole;
  readonly recorder: Caller['recorder'];
  readonly startMs: number;
  readonly result = Promise.withResolvers<TransactionResult>();
  /** The keys that the commands name, and those that are watched. A script may use others too. */
  readonly keys: Words;
  /** This is empty for a job that only reads, because such a job waits for nothing. */
  readonly queueKeys: readonly string[];
  readonly mayWrite: boolean;
  readonly mayWriteAnyKey: boolean;
  readonly hasScript: boolean;
  /** The writes of each command, if no command needs a read. */
  readonly blindWrites: readonly (readonly BlindWrite[])[] | undefined;
  /** True from the moment a batch is sent for this job, until that batch is refused. */
  mayHaveWritten = false;
  /** True once a script that exceeds a batch has begun to delete keys. */
  hasWrittenPart = false;
  /** True once the caller has stopped waiting. No further batch may hold the job's writes. */
  isAbandoned = false;
  /** True if the primary lets the job's scripts write any key of the database, and publish. */
  hasUndeclaredWrites = false;
  /** True if the job has started beside an abandoned job, which its undeclared writes could overtake. */
  isBesideAbandoned = false;
  /** This is set together with the result. */
  take: Take | undefined;
  /** The size of the elements that `take` reports, if the primary has told it. */
  removedBytes: number | undefined;
  ticket = 0;
  isRunning = false;

  constructor(transaction: Transaction, caller: Caller, database: Database, startMs: number) {
    const { layout } = database;
    const { commands, watched } = transaction;
    const definitions = commands.map(dataCommandOf);
    const keys = new Set(watched?.keys());
    for (const [index, words] of commands.entries()) {
      for (const key of keysOf(definitions[index]!, words)) keys.add(key);
    }
    this.transaction = transaction;
    this.database = database;
    this.caller = caller;
    this.role = caller.role;
    this.recorder = caller.recorder;
    this.startMs = startMs;
    this.keys = [...keys];
    this.mayWrite = definitions.some(({ flags }) => flags.includes('write'));
    this.queueKeys = this.mayWrite ? this.keys.map((key) => layout.prefix + key) : [];
    this.mayWriteAnyKey = commands.some((words, index) => mayWriteAnyKey(definitions[index]!, words));
    this.hasScript = definitions.some(({ flags }) => flags.includes('script_runner'));
    const mayBeBlind = this.mayWrite && !watched?.size && this.recorder === undefined;
    this.blindWrites = mayBeBlind ? blindWritesOf(commands, layout) : undefined;
  }

  /** True if the job has a PUBLISH outside its scripts. */
  get publishes(): boolean {
    return this.transaction.commands.some((words) => nameOf(words) === 'publish');
  }

  mayMeet(other: Job): boolean {
    if (this.publishes && other.publishes) return true;
    return this.database === other.database && (this.hasUndeclaredWrites || other.hasUndeclaredWrites);
  }

  /** True if the job writes one collection and nothing else, as the update of a session does. */
  get writesOneCollection(): boolean {
    if (!this.mayWrite || this.hasScript || this.keys.length !== 1) return false;
    return this.transaction.commands.some((words) => nameOf(words) in COLLECTION_COMMANDS);
  }
}

export function isAwaited(job: Job): boolean {
  return !job.isAbandoned;
}

/** Returns true if these jobs only store cache entries, so that a failover may lose their batch. */
export function mayFill(jobs: readonly Job[]): boolean {
  return jobs.every(
    ({ transaction }) => !transaction.watched?.size && transaction.commands.every(mayBePartOfFill),
  );
}

export function roleOf(jobs: readonly Job[]): QueueRole | undefined {
  return sharedRoleOf(jobs.map(({ role }) => role));
}

/** Sends the batch that holds the writes of these jobs. A job that is abandoned meanwhile has an unknown outcome. */
export async function sendFor<Result>(jobs: readonly Job[], send: () => Promise<Result>): Promise<Result> {
  assert(jobs.every(isAwaited), 'no batch holds the writes of an abandoned job');
  for (const job of jobs) job.mayHaveWritten = true;
  try {
    return await send();
  } catch (error) {
    for (const job of jobs) job.mayHaveWritten = error instanceof OutcomeUnknown;
    throw error;
  }
}

function blindWritesOf(commands: readonly Words[], layout: KeyLayout): Job['blindWrites'] {
  const all = [];
  for (const words of commands) {
    const writes = dataCommandOf(words).blind?.(argumentsOf(words));
    if (writes === undefined) return undefined;
    // The stored value of a hashed key is no number.
    if (writes.some(({ kind, key }) => kind === 'incr' && !layout.isOrdinary(key))) return undefined;
    all.push(writes);
  }
  return all;
}
