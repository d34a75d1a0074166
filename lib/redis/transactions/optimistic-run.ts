/**
 * Runs jobs that have to read: it reads their keys, evaluates their commands, and writes on the condition that the
 * keys are unchanged. If one has changed, it starts over. ../README.md explains the steps.
 */
import { assert } from '../../base/errors.ts';
import { type CallOptions, PreconditionFailed } from '../../client/index.ts';
import type { Environment } from '../../env/environment.ts';
import { sleep } from '../../env/time/clock.ts';
import { isHead } from '../collections/page-refs.ts';
import { type SizeLimit, checkDecodable } from '../collections/size-limit.ts';
import type { ScriptThread } from '../lua/script-thread.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Cluster, Operation } from '../store/cluster.ts';
import { planCommit } from '../store/commit-plan.ts';
import type { Database, FetchedRows } from '../store/database.ts';
import type { CommandClock } from './command-clock.ts';
import { type Evaluation, SplitAndRetry, evaluate } from './evaluate.ts';
import { type Job, isAwaited, sendFor } from './job.ts';
import { PageReplaced } from './read-pages.ts';
import { ReadSet, type ReadSources } from './read-set.ts';
import { Turns } from './turns.ts';
import type { Rows } from './view.ts';
import type { WholeReads } from './whole-reads.ts';

export interface GroupParts extends Pick<Environment, 'clock' | 'random'>, ReadSources {
  readonly cluster: Cluster;
  readonly scriptThread: ScriptThread;
  /** Scripts that read much, or wait for their rows, have a thread of their own, so that they hold up no others. */
  readonly longScriptThread: ScriptThread;
  readonly wholeReads: WholeReads;
  readonly commandClock: CommandClock;
  readonly sizeLimit: SizeLimit;
  readonly leafBytes: number;
  readonly stats: GatewayStats;
  readonly warn: (message: string) => void;
}

const PAUSE_MS_MAX = 10;
/** A group asks for its turn after this many conflicts, or after one that has cost it this much time. */
const CONFLICTS_BEFORE_TURN = 3;
const COSTLY_ATTEMPT_MS = 100;

export class OptimisticRun {
  readonly #jobs: readonly Job[];
  readonly #parts: GroupParts;
  readonly #options: CallOptions;
  readonly #database: Database;
  readonly #readSet: ReadSet;
  readonly #turns: Turns;
  /** The time of the first evaluation since the last conflict. */
  #firstUs: number | undefined;
  #isWholeRead = false;

  /** All jobs have to use one database. */
  constructor(jobs: readonly Job[], parts: GroupParts, options: CallOptions) {
    this.#jobs = jobs;
    this.#parts = parts;
    this.#options = options;
    this.#database = jobs[0]!.database;
    this.#readSet = new ReadSet(jobs, parts, options);
    this.#turns = new Turns(this.#database, parts);
  }

  /** Gives each job its result. @throws SplitAndRetry; the errors of Shiplog's client. */
  run(attemptsMax: number): Promise<void> {
    return this.#attemptUpTo(attemptsMax).finally(() => this.#turns.release());
  }

  async #attemptUpTo(attemptsMax: number): Promise<void> {
    const { clock, random, wholeReads } = this.#parts;
    for (let conflictCount = 0; this.#jobs.some(isAwaited);) {
      const startMs = clock.monotonicMs();
      const rows = await this.#read();
      const outcome = await this.#attempt(rows).catch(conflictOf);
      if (outcome === 'done') return;
      if (outcome === 'void') continue;
      if (outcome === 'whole-read') {
        this.#isWholeRead = true;
        return wholeReads.run(this.#jobs, this.#options.signal!, () => this.#attemptUpTo(attemptsMax));
      }
      this.#firstUs = undefined;
      conflictCount += 1;
      if (conflictCount === attemptsMax) {
        throw new SplitAndRetry(
          `TRYAGAIN nothing was written: the keys changed during each of ${attemptsMax} attempts`,
        );
      }
      const attemptMs = clock.monotonicMs() - startMs;
      const hasLostMuch = conflictCount >= CONFLICTS_BEFORE_TURN || attemptMs >= COSTLY_ATTEMPT_MS;
      if (hasLostMuch && this.#jobs[0]!.mayWrite) {
        await this.#turns.take(headsAmong(rows.items.keys(), rows), attemptMs, this.#options);
      }
      await sleep(clock, random.uniform() * Math.min(conflictCount, PAUSE_MS_MAX));
    }
  }

  async #read(): Promise<FetchedRows> {
    const { cluster, leafBytes } = this.#parts;
    const rows = await this.#readSet.read();
    checkDecodable(rows);
    const { prefix } = this.#database.layout;
    return { ...rows, paging: { isAllowed: await cluster.allowsPages(), leafBytes, prefix } };
  }

  /** @throws PreconditionFailed or PageReplaced after a conflict. */
  async #attempt(rows: FetchedRows): Promise<'done' | 'void' | 'whole-read'> {
    const readSet = this.#readSet;
    const commandCount = this.#jobs.reduce((count, job) => count + job.transaction.commands.length, 0);
    let nowUs = this.#parts.commandClock.reserve(rows.nowMs, commandCount);
    const firstUs = (this.#firstUs ??= nowUs);
    for (;;) {
      const jobs = this.#jobs.filter(isAwaited);
      const evaluation = await this.#evaluate(jobs, { ...rows, nowUs });
      // A time after the read is best, because no row is newer. But a key that is made from it would never be found.
      if (evaluation.usesTime && nowUs !== firstUs && readSet.fallsShortOf(evaluation)) nowUs = firstUs;
      else if (readSet.growFor(evaluation)) return 'void';
      else if (evaluation.hasWholeRead) return 'whole-read';
      else if (evaluation.missingPages.size > 0) await readSet.fetchPages(rows, evaluation);
      else if (await this.#commit(jobs, rows, evaluation)) return 'done';
    }
  }

  #evaluate(jobs: readonly Job[], readRows: Rows): Evaluation | Promise<Evaluation> {
    const { scriptThread, longScriptThread, wholeReads } = this.#parts;
    const readSet = this.#readSet;
    const transactions = jobs.map((job) => job.transaction);
    const rows = { ...readRows, pages: readSet.pages.byId };
    const { signal } = this.#options;
    if (this.#isWholeRead) return wholeReads.thread.evaluate(transactions, rows, { signal });
    if (!jobs.some((job) => job.hasScript)) {
      return evaluate(transactions, { ...readRows, pages: readSet.pages, isMainThread: true });
    }
    if (!readSet.isForLongScript) return scriptThread.evaluate(transactions, rows, { signal });
    return longScriptThread.evaluate(transactions, rows, { signal, fetch: readSet.fetcher(rows) });
  }

  /** Returns false if a job was abandoned before its writes left. The others then have to be evaluated again. */
  async #commit(jobs: readonly Job[], rows: FetchedRows, evaluation: Evaluation): Promise<boolean> {
    const { cluster, sizeLimit } = this.#parts;
    const { reads, writes } = evaluation;
    assert(!evaluation.hasGuessed, 'a void evaluation is never committed');
    if (!jobs.every(isAwaited)) return false;
    if (writes.size > 0 || (!rows.isSnapshot && reads.size > 0)) {
      sizeLimit.check(rows, evaluation);
      const isLoneScript = jobs.length === 1 && jobs[0]!.hasScript;
      const plan = planCommit(this.#database.layout, rows, evaluation, isLoneScript);
      for (const batch of plan.pagesAhead) await cluster.write(batch, this.#options);
      await this.#removeInParts(jobs[0]!, plan.removalsBefore);
      if (!jobs.every(isAwaited)) return false;
      const guarded = [...plan.guarded, ...this.#turns.operationsFor(headsAmong(writes.keys(), rows))];
      if (guarded.length > 0) {
        await sendFor(writes.size > 0 ? jobs : [], () => cluster.write(guarded, this.#options));
      }
      this.#turns.noteEnded();
      await this.#removeInParts(jobs[0]!, plan.removalsAfter);
    }
    this.#finish(jobs, rows, evaluation);
    return true;
  }

  async #removeInParts(job: Job, batches: readonly (readonly Operation[])[]): Promise<void> {
    for (const batch of batches) {
      job.hasWrittenPart = true;
      await this.#parts.cluster.write(batch, this.#options);
      job.caller.noteProgress();
    }
  }

  #finish(jobs: readonly Job[], rows: Rows, evaluation: Evaluation): void {
    const { results, writes, warnings, counts } = evaluation;
    const { cluster, stats, warn, sizeLimit, pageCache } = this.#parts;
    for (const [key, item] of writes) {
      cluster.nearCache?.noteWrite(this.#database.layout.storedKey(key));
      item?.pages?.forEach((value, id) => pageCache.add(id, value));
      if (item?.replacedIds !== undefined) pageCache.noteReplaced(item.replacedIds);
    }
    sizeLimit.noteWritten(rows, evaluation);
    stats.counts.hits += counts.hits;
    stats.counts.misses += counts.misses;
    for (const warning of warnings) warn(warning);
    for (const [index, job] of jobs.entries()) job.result.resolve(results[index]);
  }
}

function headsAmong(keys: Iterable<Bytes>, { items }: Rows): Bytes[] {
  return [...keys].filter((key) => isHead(items.get(key)?.value ?? ''));
}

function conflictOf(error: unknown): 'conflict' {
  if (error instanceof PreconditionFailed || error instanceof PageReplaced) return 'conflict';
  throw error;
}
