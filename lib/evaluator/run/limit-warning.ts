import { hash } from 'node:crypto';
import { nameOf } from '../commands/command.ts';
import { isEval } from '../lua/script-cache.ts';
import type { Words } from '../resp/words.ts';

const NAMES_MAX = 5;

/**
 * Words the warning about a script or transaction that has met a limit, because libraries often hide its error.
 * @returns undefined for a lone command, whose caller sees the error.
 */
export function limitWarning(commands: readonly Words[], error: string): string | undefined {
  if (commands.length === 1 && !isEval(commands[0]!)) return undefined;
  return `${describeTransaction(commands)} has met a limit: ${error}`;
}

/** Names the scripts of a transaction by their SHA-1, or else its commands. */
export function describeTransaction(commands: readonly Words[]): string {
  const sources = [...new Set(commands.filter(isEval).map(([, source]) => source!))].slice(0, NAMES_MAX);
  const scripts = sources.map((source) => `script ${hash('sha1', Buffer.from(source, 'latin1'))}`);
  const names = scripts.length > 0 ? scripts : [...new Set(commands.map(nameOf))].slice(0, NAMES_MAX);
  return `${commands.length > 1 ? 'a transaction with' : 'the'} ${names.join(', ')}`;
}
