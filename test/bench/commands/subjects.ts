/** The two things that `npm run bench:commands` compares. Each transaction finds the keys as they were filled. */
import type { Redis } from 'ioredis';
import { COMMAND_LIMITS } from '../../../lib/redis/evaluator/limits.ts';
import { isErrorReply } from '../../../lib/redis/evaluator/resp/reply.ts';
import type { Argv } from '../../../lib/redis/evaluator/resp/argv.ts';
import { evaluate } from '../../../lib/redis/evaluator/run/evaluate.ts';
import type { Interpreter, Listing, Rows, StoredItem } from '../../../lib/redis/evaluator/view/view.ts';
import type { Filling } from './cases.ts';

/** Runs a transaction, and returns its time in ms. */
export type Subject = (commands: readonly Argv[]) => number | Promise<number>;

class TooSlow extends Error {}

/** A transaction that takes longer is ended, and counts as endless. */
const MS_MAX = 5_000;
const NO_KEYS: Listing = { cursor: '0', keys: [] };

/** Measures the processor time of `evaluate`, with all pages at hand but none decoded. */
export function evaluatorWith(filling: Filling, interpreter: Interpreter): Subject {
  const keys = ['absent', 'other', ...Object.keys(filling)];
  const items = new Map<string, StoredItem | undefined>(keys.map((key) => [key, undefined]));
  const pages = new Map<string, string>();
  const listings = Object.assign(new Map<string, Listing>(), { get: () => NO_KEYS });
  const paging = { leafBytes: COMMAND_LIMITS.leafBytes, prefix: 'redis/0/' };
  const rows: Rows = { items, pages, listings, paging, nowMs: Date.now() };
  for (const [key, commands] of Object.entries(filling)) {
    const item = evaluate([{ commands }], rows).writes.get(key);
    items.set(key, item && { value: item.value, position: '1' });
    item?.pages?.forEach((page, id) => pages.set(id, page));
  }
  return (commands) => {
    const endMs = performance.now() + MS_MAX;
    const afterCommand = (): void => {
      if (performance.now() > endMs) throw new TooSlow();
    };
    const before = process.cpuUsage();
    try {
      const [replies] = evaluate([{ commands }], rows, { interpreter, afterCommand }).results;
      const { user, system } = process.cpuUsage(before);
      if (replies === undefined) throw new Error(`${commands[0]!.join(' ')} has missed a key`);
      const failure = replies.filter(isErrorReply).find(({ error }) => !error.startsWith('NOSCRIPT'));
      if (failure !== undefined) throw new Error(`${commands[0]!.join(' ')} has failed: ${failure.error}`);
      return (user + system) / 1_000;
    } catch (error) {
      if (error instanceof TooSlow) return Infinity;
      throw error;
    }
  };
}

/** Measures the time of EXEC, as Valkey reports it. Valkey keeps the filled keys in this database, and runs in database 0. */
export async function valkeyWith(filling: Filling, valkey: Redis, database: number): Promise<Subject> {
  const keys = new Set(Object.keys(filling));
  const send = async (commands: readonly Argv[]): Promise<void> => {
    const pipeline = valkey.pipeline();
    for (const [name, ...args] of commands) pipeline.call(name!.toUpperCase(), [...args]);
    await pipeline.exec();
  };
  await send([['select', String(database)], ...Object.values(filling).flat()]);
  return async (commands) => {
    const used = [...new Set(commands[0])].filter((word) => keys.has(word));
    await send([
      ['select', String(database)],
      ...used.map((key) => ['copy', key, key, 'db', '0']),
      ['select', '0'],
      ['config', 'resetstat'],
      ['multi'],
      ...commands,
      ['exec'],
      ['flushdb', 'sync'],
    ]);
    return Number(/cmdstat_exec:calls=1,usec=(\d+)/.exec(await valkey.info('commandstats'))![1]) / 1_000;
  };
}
