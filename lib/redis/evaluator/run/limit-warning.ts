import { hash } from 'node:crypto';
import { nameOf } from '../commands/command.ts';
import { isEval } from '../lua/script-cache.ts';
import type { Argv } from '../resp/argv.ts';

const NAMES_MAX = 5;

/**
 * Returns a log warning for a script or transaction that exceeded a limit, because client libraries often
 * hide such errors.
 * @returns undefined for a single ordinary command, whose client sees the error directly.
 */
export function limitWarning(commands: readonly Argv[], error: string): string | undefined {
  if (commands.length === 1 && !isEval(commands[0]!)) return undefined;
  return `${describeTransaction(commands)} has met a limit: ${error}`;
}

/**
 * Describes a transaction for the log: by the SHA-1s of its scripts or, if it has none, by its command names.
 */
export function describeTransaction(commands: readonly Argv[]): string {
  const sources = [...new Set(commands.filter(isEval).map(([, source]) => source!))].slice(0, NAMES_MAX);
  const scripts = sources.map((source) => `script ${hash('sha1', Buffer.from(source, 'latin1'))}`);
  const names = scripts.length > 0 ? scripts : [...new Set(commands.map(nameOf))].slice(0, NAMES_MAX);
  return `${commands.length > 1 ? 'a transaction with' : 'the'} ${names.join(', ')}`;
}
