/** Scripts that loop over writes: one that has added too much is refused at that call, and not only at its end. */
import { expect } from 'chai';
import * as fc from 'fast-check';

import { KIB } from '../../../lib/base/limits.ts';
import { COMMAND_LIMITS } from '../../../lib/redis/evaluator/limits.ts';
import { loadInterpreter } from '../../../lib/redis/evaluator/lua/interpreter.ts';
import { SplitAndRetry } from '../../../lib/redis/evaluator/resp/split-and-retry.ts';
import { type Evaluation, evaluate } from '../../../lib/redis/evaluator/run/evaluate.ts';
import { WIDEST_BOUNDS } from '../../../lib/redis/evaluator/view/bounds.ts';
import type { Rows } from '../../../lib/redis/evaluator/view/view.ts';
import { type FuzzTarget, always } from './fuzz-target.ts';

const BOUNDS = { ...WIDEST_BOUNDS, heldBytesMax: 16 * KIB };
const ROUNDS = 60;
const STEPS_MAX = 200_000;

/** This map has every key, and each is missing. */
class EmptyTable extends Map<string, undefined> {
  override has(): boolean {
    return true;
  }
}

const ROWS: Rows = {
  items: new EmptyTable(),
  nowMs: 0,
  paging: { leafBytes: COMMAND_LIMITS.leafBytes, prefix: 'db/' },
};

/** K, L, M and V stand for two keys, a member and a value. */
const CALLS = [
  "'set', K, V",
  "'mset', K, V, L, V",
  "'append', K, V",
  "'setrange', K, 1000 * i, 'x'",
  "'bitfield', K, 'set', 'u8', 8000 * i, 1",
  "'incr', K",
  "'pfadd', K, M",
  "'hset', K, M, V",
  "'hincrby', K, M, 1",
  "'sadd', K, M",
  "'sunionstore', L, K",
  "'zadd', K, i, M",
  "'rpush', K, V",
  "'lpush', K, V, V",
  "'lset', K, 0, V",
  "'linsert', K, 'after', V, M",
  "'lmove', K, L, 'left', 'right'",
  "'xadd', K, '*', M, V",
  "'publish', K, V",
  "'copy', K, L",
  "'rename', K, L",
  "'lpop', K",
  "'hdel', K, M",
  "'del', K",
];
/** Each of these Lua expressions stays the same in all rounds, or changes with `i`. */
const word = fc.constantFrom("'a'", "'b'", "'c' .. i", "('x'):rep(900)", "('y'):rep(900) .. i");
const call = fc
  .record({ text: fc.constantFrom(...CALLS), K: word, L: word, M: word, V: word })
  .map(({ text, ...words }) => text.replaceAll(/\b[KLMV]\b/g, (name) => words[name as keyof typeof words]));
const loops = fc
  .array(call, { minLength: 1, maxLength: 3 })
  .map(
    (calls) => `for i = 1, ${ROUNDS} do ${calls.map((each) => `pcall(redis.call, ${each})`).join(' ')} end`,
  );

export const scripts: FuzzTarget = {
  name: 'scripts',
  cases: 250,
  open: async () => {
    const interpreter = await loadInterpreter({ stepsMax: STEPS_MAX, memoryMib: 64 });
    const run = (source: string, bounds = WIDEST_BOUNDS): Evaluation =>
      evaluate([{ commands: [['eval', source, '0']] }], ROWS, { interpreter, bounds });
    return {
      property: always(loops, (loop) => {
        // The stored form has its own overhead, so only a clear excess counts.
        if (bytesWrittenBy(run(loop)) < 2 * BOUNDS.heldBytesMax) return;
        expect(() => run(`${loop} while true do end`, BOUNDS)).to.throw(SplitAndRetry, 'have added more');
      }),
    };
  },
};

function bytesWrittenBy({ writes, messages }: Evaluation): number {
  const texts = [...writes].flatMap(([key, item]) => [
    key,
    item?.value ?? '',
    ...(item?.pages?.values() ?? []),
  ]);
  return [...texts, ...messages.flatMap(({ channel, payload }) => [channel, payload])].join('').length;
}
