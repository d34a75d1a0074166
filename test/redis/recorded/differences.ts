import type { PlayedStep } from './play.ts';

/** Returns a line for each reply that is not what its case expects. */
export function differencesOf(played: readonly PlayedStep[]): string[] {
  return played.flatMap(({ step: { command, pattern, replies }, mode, reply }) => {
    const expected = pattern ?? replies[mode] ?? replies.resp2 ?? 'a record: npm run record-redis-cases';
    const isRight = pattern === undefined ? reply === expected : new RegExp(`^(?:${pattern})$`).test(reply);
    return isRight ? [] : [`${command} (${mode}) gave ${reply}, expected ${expected}`];
  });
}
