/** Evaluates a round on the table: light commands at once in the main thread, and scripts and heavy work in others. */
import type { Clock } from '../../env/time/clock.ts';
import { nameOf } from '../../evaluator/commands/command.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { CommandClock } from '../../evaluator/run/command-clock.ts';
import { type Evaluation, type Transaction, evaluate } from '../../evaluator/run/evaluate.ts';
import type { Fetch } from '../../evaluator/run/script-messages.ts';
import { ScriptThread } from '../../evaluator/run/script-thread.ts';
import type { Rows, StoredItem } from '../../evaluator/view/view.ts';
import type { Engine } from '../../storage/engine.ts';
import { REDIS_LIMITS } from './limits.ts';
import { Declined, type RedisCall } from './redis-call.ts';
import { TableRows } from './table-rows.ts';

export interface EvaluatedRound {
  readonly evaluation: Evaluation;
  readonly rows: Rows;
  readonly lsns: TableRows['lsns'];
}

/** What an evaluation needs beside its rows. */
type Setting = Pick<Rows, 'nowMs' | 'nowUs' | 'paging'>;

/** Ends an evaluation in the main thread. */
class TooHeavy extends Error {}

/** One of these commands can take long on a small key. */
const HEAVY_COMMANDS: ReadonlySet<string> = new Set(['hscan', 'sscan', 'zscan', 'srandmember', 'setrange']);
const { replyBytesMax, writtenBytesMax, keysMax } = REDIS_LIMITS;
const BOUNDS = { replyBytesMax, writtenBytesMax, keysMax };
/** A thread does not wait for the rows that its commands only delete, so it may need a further run. */
const RUNS_MAX = 3;

export class RoundEvaluator {
  readonly #clock: Clock;
  readonly #commandClock: CommandClock;
  readonly #scriptThread: ScriptThread;
  readonly #commandThread: ScriptThread;

  /** The threads start with the first work for them. */
  constructor(clock: Clock) {
    this.#clock = clock;
    this.#commandClock = new CommandClock(clock);
    this.#scriptThread = new ScriptThread(clock, REDIS_LIMITS.scriptThread);
    this.#commandThread = new ScriptThread(clock, REDIS_LIMITS.commandThread);
  }

  /** @throws the errors of `TableRows` and of `ScriptThread.evaluate`. */
  async evaluate(calls: readonly RedisCall[], engine: Engine): Promise<EvaluatedRound> {
    const { layout, write } = calls[0]!;
    const prefetching = engine.prefetchFromDisk(calls.flatMap(({ storedKeys }) => storedKeys));
    if (prefetching !== undefined) await prefetching;
    const transactions = calls.flatMap((call) => call.transactions);
    const setting = this.#settingOf(transactions, engine, write.document);
    const table = new TableRows(engine, layout, write.grant);
    const hasScript = calls.some(({ scriptCount }) => scriptCount > 0);
    let evaluation =
      hasScript || isHeavy(calls) ? undefined : this.#evaluateHere(transactions, table, setting);
    if (evaluation === undefined) {
      // A thread has to ask for each further row, and most commands read the keys that they name.
      for (const { keys } of calls) keys.forEach((key) => table.read(key));
      const thread = hasScript ? this.#scriptThread : this.#commandThread;
      evaluation = await evaluateIn(thread, transactions, table, setting);
    }
    return { evaluation, rows: { ...setting, items: table.items }, lsns: table.lsns };
  }

  async stop(): Promise<void> {
    await Promise.all([this.#scriptThread.stop(), this.#commandThread.stop()]);
  }

  #settingOf(
    transactions: readonly Transaction[],
    { table, timeOfDay }: Engine,
    { prefix, allowsPages, leafBytes }: RedisCall['write']['document'],
  ): Setting {
    const nowMs = timeOfDay.shownDeadline(table.nowMs())!;
    const commandCount = transactions.reduce((count, { commands }) => count + commands.length, 0);
    const nowUs = this.#commandClock.reserve(nowMs, commandCount);
    return { nowMs, nowUs, paging: { isAllowed: allowsPages, leafBytes, prefix } };
  }

  /** Returns undefined if the work turns out to be too heavy for the main thread. */
  #evaluateHere(
    transactions: readonly Transaction[],
    table: TableRows,
    setting: Setting,
  ): Evaluation | undefined {
    const { readBytesMax, msMax } = REDIS_LIMITS.mainThread;
    const endMs = this.#clock.monotonicMs() + msMax;
    const checkSize = (): void => {
      if (table.bytes > readBytesMax) throw new TooHeavy();
    };
    const items = new ReadingMap((key) => {
      const item = table.read(key);
      checkSize();
      return item;
    });
    const awaitPages = (key: Bytes, ids: readonly string[]): void => {
      const isWholeRead = ids.length * setting.paging!.leafBytes > readBytesMax;
      if (isWholeRead || table.prefetch(key, ids) !== undefined) throw new TooHeavy();
      table.readPages(key, ids);
      checkSize();
    };
    let leftCount = transactions.reduce((count, { commands }) => count + commands.length, 0);
    const afterCommand = (): void => {
      leftCount -= 1;
      if (leftCount > 0 && this.#clock.monotonicMs() > endMs) throw new TooHeavy();
    };
    try {
      const rows = { ...setting, items, pages: table.pages, awaitPages };
      const evaluation = evaluate(transactions, rows, { bounds: BOUNDS, afterCommand });
      if (evaluation.missingListings.size > 0) throw new Declined('listing');
      return evaluation;
    } catch (error) {
      if (error instanceof TooHeavy) return undefined;
      throw error;
    }
  }
}

/** A map that has every key, because it reads each on demand. */
class ReadingMap extends Map<Bytes, StoredItem | undefined> {
  override readonly get: (key: Bytes) => StoredItem | undefined;

  constructor(read: (key: Bytes) => StoredItem | undefined) {
    super();
    this.get = read;
  }

  override has(): boolean {
    return true;
  }
}

function isHeavy(calls: readonly RedisCall[]): boolean {
  const bytes = calls.reduce((sum, call) => sum + call.bytes, 0);
  const hasHeavyCommand = ({ commands }: Transaction): boolean =>
    commands.some((words) => HEAVY_COMMANDS.has(nameOf(words)));
  return (
    bytes > REDIS_LIMITS.mainThread.commandBytesMax ||
    calls.some((call) => call.transactions.some(hasHeavyCommand))
  );
}

async function evaluateIn(
  thread: ScriptThread,
  transactions: readonly Transaction[],
  table: TableRows,
  setting: Setting,
): Promise<Evaluation> {
  const fetch: Fetch = async (miss) => {
    if ('listing' in miss) throw new Declined('listing');
    const pageIds = 'pageIds' in miss ? miss.pageIds : undefined;
    await table.prefetch(miss.key, pageIds);
    if (pageIds === undefined) return { items: new Map([[miss.key, table.read(miss.key)]]) };
    table.readPages(miss.key, pageIds);
    return { pages: new Map(pageIds.map((id) => [id, table.pages.get(id)!])) };
  };
  const rows = { ...setting, items: table.items, pages: table.pages };
  for (let runCount = 0; runCount < RUNS_MAX; runCount += 1) {
    const evaluation = await thread.evaluate(transactions, rows, { fetch, bounds: BOUNDS });
    if (!evaluation.isVoid && evaluation.missingPages.size === 0) return evaluation;
    for (const key of evaluation.reads.keys()) table.read(key);
  }
  throw new Declined('too-large');
}
