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
  const sources = new Set(commands.filter(isEval).map(([, source]) => source!));
  const scripts = [...sources.values().take(NAMES_MAX)].map(
    (source) => `script ${hash('sha1', Buffer.from(source, 'latin1'))}`,
  );
  const names = (scripts.length > 0 ? scripts : [...new Set(commands.map(nameOf))].slice(0, NAMES_MAX)).join(
    ', ',
  );
  return `${commands.length > 1 ? 'a transaction with' : 'the'} ${names} has met a limit: ${error}`;
}
