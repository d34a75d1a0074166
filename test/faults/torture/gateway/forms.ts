/** The forms in which a client sends one write for each of its keys. Each takes another path in the gateway. */
import type { Commands } from './callers.ts';

export interface Form {
  readonly name: string;
  readonly keyCount: number;
  /** True if the last reply tells the outcome of all writes. */
  readonly isAtomic: boolean;
  readonly wrap: (writes: Commands) => Commands;
}

const SCRIPT = 'for _, write in ipairs(cjson.decode(ARGV[1])) do redis.call(unpack(write)) end return 1';

export const FORMS: readonly Form[] = [
  { name: 'plain', keyCount: 1, isAtomic: true, wrap: (writes) => writes },
  { name: 'pipeline', keyCount: 2, isAtomic: false, wrap: (writes) => writes },
  { name: 'MULTI', keyCount: 2, isAtomic: true, wrap: (writes) => [['MULTI'], ...writes, ['EXEC']] },
  { name: 'script', keyCount: 2, isAtomic: true, wrap: (writes) => inScript(writes, keysOf(writes)) },
  {
    name: 'script with undeclared keys',
    keyCount: 2,
    isAtomic: true,
    wrap: (writes) => inScript(writes, []),
  },
];

function inScript(writes: Commands, declaredKeys: readonly string[]): Commands {
  return [['EVAL', SCRIPT, String(declaredKeys.length), ...declaredKeys, JSON.stringify(writes)]];
}

function keysOf(writes: Commands): string[] {
  return writes.map(([, key]) => key!);
}
