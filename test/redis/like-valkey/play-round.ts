import { comparisonFor } from './agreement.ts';
import type { Round } from './round.ts';
import type { TwinServers } from './twin-servers.ts';

const WORD_LENGTH_MAX = 400;

/** Plays a round up to its first difference. Returns the story that has led to it, or undefined if there is none. */
export async function playRound(
  servers: TwinServers,
  round: Round,
  hasPages: boolean,
): Promise<string | undefined> {
  await servers.sendToAll([['hello', round.protocol]]);
  const story = [`Seed ${round.seed}, in RESP${round.protocol}. A bar joins the commands of a pipeline.`];
  for (const { gateway, calls } of round.steps.flatMap(({ exchanges }) => exchanges)) {
    const { own, valkey } = servers.wires[gateway]!;
    const commands = calls.map(({ words }) => words);
    const [replies, expected] = await Promise.all([own.pipeline(commands), valkey.pipeline(commands)]);
    for (const [index, call] of calls.entries()) {
      const sender = index === 0 ? `gateway ${gateway}:` : '         |';
      story.push(`${sender} ${call.words.map(shownWord).join(' ')}  ->  ${shownReply(replies[index]!)}`);
      if (comparisonFor(call, hasPages)(replies[index]!, expected[index]!)) continue;
      story.push(`Valkey answers ${shownReply(expected[index]!)}`);
      const rest = commands.slice(index + 1);
      if (rest.length > 0) story.push(`The pipeline went on with ${JSON.stringify(rest)}`);
      return [...story, `Replay the round with LIKE_VALKEY_SEED=${round.seed}.`].join('\n');
    }
  }
  return undefined;
}

function shownWord(word: string): string {
  if (word.length > WORD_LENGTH_MAX) return JSON.stringify(`${word.slice(0, 8)}…${word.slice(-16)}`);
  return /^[\w:.+*(-]+$/.test(word) ? word : JSON.stringify(word);
}

function shownReply(reply: string): string {
  return JSON.stringify(reply.trimEnd().replaceAll('\r\n', ' ')).slice(1, -1);
}
