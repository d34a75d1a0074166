/** Asks the user a yes-or-no question on the terminal. */
import { createInterface } from 'node:readline';
import { printable } from '../../env/observe/printable.ts';
import type { CommandContext } from '../command-context.ts';

/** Returns true if a user can see and answer a question, which is not so in cron or in a pipe. */
export function canAsk({ stdin, stderr }: CommandContext): boolean {
  return isTerminal(stdin) && isTerminal(stderr);
}

/** Asks the question and returns true for "y" or "yes". Any other reply, or the end of input, means no. */
export async function isConfirmed({ stdin, stderr }: CommandContext, question: string): Promise<boolean> {
  stderr.write(`${printable(question)} [y/N] `);
  const lines = createInterface({ input: stdin, terminal: false });
  const answer = await new Promise<string | undefined>((resolve) => {
    lines.once('line', resolve);
    lines.once('close', () => resolve(undefined));
  });
  lines.close();
  // If the input ended without a reply (Ctrl-D), the cursor is still on the question's line. Print a newline.
  if (answer === undefined) stderr.write('\n');
  return /^\s*y(es)?\s*$/i.test(answer ?? '');
}

function isTerminal(stream: unknown): boolean {
  return (stream as { readonly isTTY?: boolean }).isTTY === true;
}
