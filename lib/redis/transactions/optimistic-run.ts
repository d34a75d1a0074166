/**
 * Runs jobs that have to read: it reads or guesses their keys, evaluates their commands, and writes on the condition
 * that the keys are unchanged. If one has changed, it starts over in its turn. ../README.md explains the steps.
 */
import { assert } from '../../base/errors.ts';
import { type GrantedTurn, keysWrittenBy, turnIn } from '../../client/borrowing-client.ts';
import { type BatchWritten, type CallOptions, PreconditionFailed } from '../../client/index.ts';
import type { Environment } from '../../env/environment.ts';
import { sleep } from '../../env/time/clock.ts';
import { isProvisional, turnLengthFor } from '../../protocol/turn-document.ts';
import { isHead } from '../../evaluator/stored/page-refs.ts';
import type { SizeWatch } from './size-watch.ts';
import { checkDecodable, checkSizes } from '../../evaluator/view/size-limit.ts';
import type { ScriptThread } from '../../evaluator/run/script-thread.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';
import { type Bytes, ReplyError } from '../../evaluator/resp/reply.ts';
import type { Cluster, Operation } from '../store/cluster.ts';
import { planCommit } from '../store/commit-plan.ts';
import type { Database, FetchedRows } from '../store/database.ts';
import type { Claim } from '../store/key-claims.ts';
import type { CommandClock } from '../../evaluator/run/command-clock.ts';
import { type Evaluation, evaluate } from '../../evaluator/run/evaluate.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import { type Job, isAwaited, mayFill, sendFor } from './job.ts';
import { PageReplaced } from './read-pages.ts';
import { ReadSet, type ReadSources } from './read-set.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import type { WholeReads } from './whole-reads.ts';

export interface GroupParts extends Pick<Environment, 'clock' | 'random'>, ReadSources {
  readonly cluster: Cluster;
  readonly scriptThread: ScriptThread;
  /** Scripts that read much, or wait for their rows, have a thread of their own, so that they hold up no others. */
  readonly longScriptThread: ScriptThread;
  readonly wholeReads: WholeReads;
  readonly commandClock: CommandClock;
  readonly sizeWatch: SizeWatch;
  readonly leafBytes: number;
  readonly stats: GatewayStats;
  readonly warn: (message: string) => void;
}

/** Says how a group deals with others that write its keys. */
export interface Contention {
  readonly attemptsMax: number;
  /**
   * Adds the jobs that have queued behind the group to its jobs. Without this function, the group neither guesses nor
   * takes turns, because a single busy key would delay all its jobs.
   */
  readonly admitFollowers?: (() => void) | undefined;
}

/** A `void` attempt has missed rows or has waited, and a `doubtful` one needs more than a guess. */
type Outcome = 'done' | 'void' | 'doubtful' | 'conflict' | 'whole-read';

const PAUSE_MS_MAX = 10;
/** The pages of a large collection take about this long to fetch and to rewrite. */
const PAGES_MS = 50;

export class OptimisticRun {
  readonly #jobs: readonly Job[];
  readonly #parts: GroupParts;
  readonly #options: CallOptions;
  readonly #database: Database;
  readonly #readSet: ReadSet;
  readonly #contention: Contention;
  /** The primary keeps the group's keys for the batch that names this turn. */
  #turn: GrantedTurn | undefined;
  /** The claims that the group holds in this gateway, by their stored keys. */
  readonly #claims = new Map<string, Claim>();
  #mayGuess: boolean;
  #attemptStartMs = 0;
  /** The time of the first evaluation since the last conflict. */
  #firstUs: number | undefined;
  #isWholeRead = false;

  /** All jobs have to use one database. */
  constructor(jobs: readonly Job[], parts: GroupParts, options: CallOptions, contention: Contention) {
    this.#jobs = jobs;
    this.#parts = parts;
    this.#options = options;
    this.#contention = contention;
    this.#database = jobs[0]!.database;
    this.#readSet = new ReadSet(jobs, parts, options);
    this.#mayGuess = this.#takesTurns;
  }

  /** Gives each job its result. @throws SplitAndRetry; the errors of Shiplog's client. */
  async run(): Promise<void> {
    try {
      await this.#runAttempts();
    } finally {
      this.#giveTurnBack();
    }
  }

  async #runAttempts(): Promise<void> {
    const { clock, random, wholeReads } = this.#parts;
    const { attemptsMax, admitFollowers } = this.#contention;
    for (let conflictCount = 0; this.#jobs.some(isAwaited);) {
      this.#attemptStartMs = clock.monotonicMs();
      const rows = await this.#read();
      const outcome = await this.#attempt(rows).catch((error: unknown) => this.#outcomeOf(error, rows));
      if (outcome === 'done') return;
      if (outcome === 'doubtful') this.#mayGuess = false;
      if (outcome === 'whole-read') {
        this.#isWholeRead = true;
        this.#giveTurnBack();
        return wholeReads.run(this.#jobs, this.#options.signal!, () => this.run());
      }
      if (outcome !== 'conflict') continue;
      this.#firstUs = undefined;
      conflictCount += 1;
      if (conflictCount === attemptsMax) {
        throw new SplitAndRetry(
          `TRYAGAIN nothing was written: the keys changed during each of ${attemptsMax} attempts`,
        );
      }
      this.#mayGuess = this.#turn !== undefined;
      if (this.#turn !== undefined) admitFollowers?.();
      else if (!rows.isGuess) await sleep(clock, random.uniform() * Math.min(conflictCount, PAUSE_MS_MAX));
    }
  }

  /** Other gateways would wait until an unused turn lapses. Impatient clients would then cause more such turns. */
  #giveTurnBack(): void {
    if (this.#turn !== undefined) this.#parts.cluster.giveTurnBack(this.#turn);
    this.#turn = undefined;
    for (const { release } of new Set(this.#claims.values())) release();
    this.#claims.clear();
  }

  /** Returns undefined unless the group has to wait for another group of this gateway that writes one of these keys. */
  #claim(writtenKeys: Iterable<Bytes>): Promise<unknown> | undefined {
    const { claims } = this.#parts.cluster;
    const written = Array.from(writtenKeys, (key) => this.#database.layout.storedKey(key));
    const further = (): string[] => written.filter((key) => !this.#claims.has(key));
    if (claims.hasAny(further())) this.#giveTurnBack();
    const keys = further();
    const claim = claims.claim(keys);
    for (const key of keys) this.#claims.set(key, claim);
    return claim.granted;
  }

  get #takesTurns(): boolean {
    return this.#jobs[0]!.mayWrite && this.#contention.admitFollowers !== undefined;
  }

  async #outcomeOf(error: unknown, rows: FetchedRows): Promise<Outcome> {
    if (error instanceof PreconditionFailed) return 'conflict';
    if (error instanceof ReplyError && rows.isGuess && !this.#jobs.some((job) => job.mayHaveWritten)) {
      return 'doubtful';
    }
    if (!(error instanceof PageReplaced)) throw error;
    // Without a turn, a gateway that lacks the pages could lose each race before it has a batch to send.
    if (this.#takesTurns) {
      const heads = [...rows.items.keys()].filter((key) => isHead(rows.items.get(key)?.value ?? ''));
      await this.#askForTurn(heads, rows).catch((failure: unknown) => {
        if (!(failure instanceof PreconditionFailed)) throw failure;
      });
    }
    return 'conflict';
  }

  /** Sends a batch that only checks these keys. @throws PreconditionFailed, which brings the turn. */
  async #askForTurn(keys: readonly Bytes[], rows: FetchedRows): Promise<void> {
    const checks = keys.flatMap((key) => {
      const item = rows.items.get(key);
      return item === undefined
        ? []
        : { check: this.#database.layout.storedKey(key), ifMatch: item.position };
    });
    if (checks.length > 0) await this.#send(checks, rows);
  }

  /** Other gateways have probably replaced a contended guess. So the group gets its turn before it evaluates anything. */
  async #awaitTurnIfContended(rows: FetchedRows): Promise<void> {
    const { layout, cluster } = this.#database;
    const keys = [...rows.items.keys()].filter((key) => {
      const storedKey = layout.storedKey(key);
      return cluster.guesses.isContended(storedKey) && !cluster.claims.hasAny([storedKey]);
    });
    if (keys.length === 0) return;
    await this.#claim(keys);
    await this.#askForTurn(keys, rows);
  }

  async #read(): Promise<FetchedRows> {
    const { cluster, leafBytes } = this.#parts;
    const rows = await this.#readSet.read(this.#mayGuess);
    const { prefix } = this.#database.layout;
    return { ...rows, paging: { isAllowed: await cluster.allowsPages(), leafBytes, prefix } };
  }

  /** @throws PreconditionFailed or PageReplaced after a conflict. */
  async #attempt(rows: FetchedRows): Promise<Outcome> {
    const readSet = this.#readSet;
    checkDecodable(rows);
    // WATCH would take a provisional position for a change, although it may have seen that very write.
    const hasWatch = this.#jobs.some((job) => job.transaction.watched?.size);
    if (hasWatch && rows.items.values().some((item) => isProvisional(item?.position ?? ''))) {
      return 'doubtful';
    }
    if (rows.isGuess && this.#turn === undefined) await this.#awaitTurnIfContended(rows);
    const commandCount = this.#jobs.reduce((count, job) => count + job.transaction.commands.length, 0);
    let nowUs = this.#parts.commandClock.reserve(rows.nowMs, commandCount);
    const firstUs = (this.#firstUs ??= nowUs);
    for (;;) {
      const jobs = this.#jobs.filter(isAwaited);
      const evaluation = await this.#evaluate(jobs, { ...rows, nowUs });
      // A time after the read is best, because no row is newer. But a key that is made from it would never be found.
      if (evaluation.usesTime && nowUs !== firstUs && readSet.fallsShortOf(evaluation)) nowUs = firstUs;
      else if (readSet.growFor(evaluation))
        return readSet.isBulkRead && !this.#isWholeRead ? 'whole-read' : 'void';
      else if (evaluation.hasWholeRead) return 'whole-read';
      else if (evaluation.missingPages.size > 0) await readSet.fetchPages(rows, evaluation);
      else {
        const outcome = await this.#commit(jobs, rows, evaluation);
        if (outcome !== undefined) return outcome;
      }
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

  /** Returns undefined if a job was abandoned before its writes left. The others then have to be evaluated again. */
  async #commit(
    jobs: readonly Job[],
    rows: FetchedRows,
    evaluation: Evaluation,
  ): Promise<Outcome | undefined> {
    const { cluster, sizeWatch } = this.#parts;
    const { reads, writes } = evaluation;
    assert(!evaluation.isVoid, 'a void evaluation is never committed');
    if (!jobs.every(isAwaited)) return undefined;
    // A batch of checks confirms rows of several moments, and ends a turn that others wait for.
    const needsBatch =
      writes.size > 0 ||
      (reads.size > 0 && !this.#readSet.isBulkRead && (!rows.isSnapshot || this.#turn !== undefined));
    if (rows.isGuess && !needsBatch) return 'doubtful';
    const sizeWarnings = checkSizes(rows, writes, sizeWatch.bytesMax);
    if (needsBatch) {
      const isLoneScript = jobs.length === 1 && jobs[0]!.hasScript;
      const { pagesAhead, removalsBefore, guarded, removalsAfter } = planCommit(
        this.#database.layout,
        rows,
        evaluation,
        isLoneScript,
      );
      if (rows.isGuess && pagesAhead.length + removalsBefore.length > 0) return 'doubtful';
      const claiming = this.#takesTurns ? this.#claim(writes.keys()) : undefined;
      if (claiming !== undefined) {
        await claiming;
        // The other group has probably changed the rows. The wait is no work, so it must not lengthen the turn.
        return 'void';
      }
      for (const batch of pagesAhead) await cluster.write(batch, this.#options);
      await this.#removeInParts(jobs[0]!, removalsBefore);
      if (!jobs.every(isAwaited)) return undefined;
      if (guarded.length > 0) {
        const sentMs = this.#parts.clock.monotonicMs();
        // A group that asks before it evaluates gets the shortest turn, which is too short for slow work.
        const isContended =
          this.#turn !== undefined && turnLengthFor(sentMs - this.#attemptStartMs) === turnLengthFor(0);
        const { results } = await sendFor(writes.size > 0 ? jobs : [], () => this.#send(guarded, rows));
        this.#noteWritten(rows, evaluation, positionsOf(guarded, results), sentMs);
        if (isContended) cluster.guesses.noteContended(keysWrittenBy(guarded));
      }
      await this.#removeInParts(jobs[0]!, removalsAfter);
    }
    sizeWatch.noteWritten(sizeWarnings);
    this.#finish(jobs, rows, evaluation);
    return 'done';
  }

  /** Sends a batch with conditions on these rows, and takes the turn that its failure brings. */
  async #send(operations: readonly Operation[], rows: FetchedRows): Promise<BatchWritten> {
    const { cluster, clock } = this.#parts;
    const hasPages = rows.items.values().some((item) => isHead(item?.value ?? ''));
    const workedMs = clock.monotonicMs() - this.#attemptStartMs + (hasPages ? PAGES_MS : 0);
    const isAsking = this.#takesTurns && rows.items.size > 0;
    const request = isAsking ? { lengthMs: turnLengthFor(workedMs), id: this.#turn?.id } : undefined;
    this.#turn = undefined;
    try {
      return await cluster.write(operations, this.#options, { turn: request, mayFill: mayFill(this.#jobs) });
    } catch (error) {
      const turn = error instanceof PreconditionFailed ? turnIn(error) : undefined;
      if (turn !== undefined) this.#database.noteTurn(rows.items.keys(), turn);
      this.#turn = turn;
      throw error;
    }
  }

  #noteWritten(
    { lacksValues }: Rows,
    { reads, writes }: Evaluation,
    positions: ReadonlyMap<string, string | null>,
    sentMs: number,
  ): void {
    const { cluster, clock } = this.#parts;
    const delayMs = clock.monotonicMs() - sentMs;
    for (const [key, item] of writes) {
      const storedKey = this.#database.layout.storedKey(key);
      // A renewal keeps whatever value the primary has. Only a condition on the row proves that it is the one at hand.
      const isValueConfirmed = reads.get(key) === 'row' && lacksValues !== true;
      if (item?.keepsValue === true && !isValueConfirmed) cluster.guesses.forget(storedKey);
      else cluster.guesses.noteWritten(storedKey, item, positions.get(storedKey), delayMs);
    }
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
    const { cluster, stats, warn, pageCache } = this.#parts;
    for (const [key, item] of writes) {
      cluster.nearCache?.noteWrite(this.#database.layout.storedKey(key));
      item?.pages?.forEach((value, id) => pageCache.add(id, value));
      if (item?.replacedIds !== undefined) pageCache.noteReplaced(item.replacedIds);
    }
    // The next such script will probably write nothing either, and would run twice after a guess.
    if (writes.size === 0 && jobs[0]!.hasScript) {
      for (const key of rows.items.keys()) cluster.guesses.forget(this.#database.layout.storedKey(key));
    }
    stats.counts.hits += counts.hits;
    stats.counts.misses += counts.misses;
    for (const warning of warnings) warn(warning);
    for (const [index, job] of jobs.entries()) job.result.resolve(results[index]);
  }
}

/** Returns the position of each set and touch of a batch, by its stored key. */
function positionsOf(
  operations: readonly Operation[],
  results: BatchWritten['results'],
): ReadonlyMap<string, string | null> {
  const positions = new Map<string, string | null>();
  for (const [index, operation] of operations.entries()) {
    const result = results[index]!;
    if (result.outcome !== 'written') continue;
    if ('set' in operation) positions.set(operation.set, result.position);
    else if ('touch' in operation) positions.set(operation.touch, result.position);
  }
  return positions;
}
