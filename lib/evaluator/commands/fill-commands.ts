/** Decides which commands may be answered before their sync: see rule F7 in lib/write/fills/README.md. */
import type { Words } from '../resp/words.ts';
import { nameOf } from './command.ts';
import { dataCommandOf } from './data-commands.ts';

/** Caches store their entries with these writes. Any other write may count something, and so may any script. */
const STORING_COMMANDS: ReadonlySet<string> = new Set([
  ...['set', 'setex', 'psetex', 'setnx', 'mset', 'msetnx', 'hset', 'hmset', 'hsetnx'],
  ...['del', 'unlink', 'expire', 'pexpire', 'expireat', 'pexpireat'],
]);

export function mayBePartOfFill(words: Words): boolean {
  return STORING_COMMANDS.has(nameOf(words)) || !dataCommandOf(words).flags.includes('write');
}
