/**
 * Decides which commands may be part of a cache fill: an asynchronous cache write, which is acknowledged
 * before it is synced to disk. See lib/write/fills/README.md.
 */
import type { Argv } from '../resp/argv.ts';
import { nameOf } from './command.ts';
import { dataCommandOf } from './data-commands.ts';

/**
 * The commands with which cache libraries store entries. Other writes and scripts may update data that must
 * not be lost, such as a rate limit's counter.
 */
const STORING_COMMANDS: ReadonlySet<string> = new Set([
  ...['set', 'setex', 'psetex', 'setnx', 'mset', 'msetnx', 'hset', 'hmset', 'hsetnx'],
  ...['del', 'unlink', 'expire', 'pexpire', 'expireat', 'pexpireat'],
]);

export function mayBePartOfFill(argv: Argv): boolean {
  return STORING_COMMANDS.has(nameOf(argv)) || !dataCommandOf(argv).flags.includes('write');
}
