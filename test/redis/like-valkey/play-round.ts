import { pause } from '../../support/cluster.ts';
import type { Wire } from '../wire.ts';
import { comparisonFor } from './agreement.ts';
import type { Round } from './round.ts';
import type { Exchange } from './steps.ts';
import type { TwinServers } from './twin-servers.ts';

interface Report {
  readonly lines: readonly string[];
  readonly hasDifference: boolean;
}

/**
 * A gateway offers a key with its next poll, which leaves within 200 ms. It may never get the cache lease.
 */
const READS_FOR_COPY_MAX = 12;
const READ_INTERVAL_MS = 25;
const NUDGE_INTERVAL_MS = 2_000;
const WORD_LENGTH_MAX = 400;

/** Plays a round up to its first difference. Returns the story that has led to it, or undefined if there is none. */
export async function playRound(servers: TwinServers, round: Round): Promise<string | undefined> {
  await servers.sendToAll([['hello', round.protocol]]);
  const story = [`Seed ${round.seed}, in RESP${round.protocol}. A bar joins the commands of a pipeline.`];
  for (const { form, exchanges } of round.steps) {
    for (const exchange of exchanges) {
      const { lines, hasDifference } = await (exchange.awaitsCopy ? playUntilCopy : play)(servers, exchange);
      story.push(...lines);
      if (hasDifference) return [...story, `Replay it with LIKE_VALKEY_SEED=${round.seed}.`].join('\n');
    }
    const mayCountPages = servers.hasPages && (form === 'opening' || form === 'closing');
    if (mayCountPages) await servers.countPagedCollections(round.keys);
  }
  return undefined;
}

async function playUntilCopy(servers: TwinServers, exchange: Exchange): Promise<Report> {
  const hitsBefore = await servers.nearCacheHitsOf(exchange.gateway);
  for (let count = 1; ; count += 1) {
    const { lines, hasDifference } = await play(servers, exchange);
    const isHit = (await servers.nearCacheHitsOf(exchange.gateway)) > hitsBefore;
    if (hasDifference || isHit || count === READS_FOR_COPY_MAX) {
      const source = isHit ? 'the near cache' : 'a node';
      return {
        lines: [`The client repeats a read. Reply ${count} comes from ${source}:`, ...lines],
        hasDifference,
      };
    }
    await pause(READ_INTERVAL_MS);
  }
}

async function play(servers: TwinServers, { gateway, calls }: Exchange): Promise<Report> {
  const { own, valkey } = servers.wires[gateway]!;
  const commands = calls.map(({ argv }) => argv);
  const [replies, expected] = await Promise.all([own.pipeline(commands), askValkey(valkey, commands)]);
  const lines = [];
  let hasDifference = false;
  for (const [index, call] of calls.entries()) {
    const sender = index === 0 ? `gateway ${gateway}:` : '         |';
    lines.push(`${sender} ${call.argv.map(shownWord).join(' ')}  ->  ${shownReply(replies[index]!)}`);
    if (comparisonFor(call, servers.hasPages)(replies[index]!, expected[index]!)) continue;
    lines.push(`Valkey answers ${shownReply(expected[index]!)}`);
    hasDifference = true;
  }
  return { lines, hasDifference };
}

/** Valkey 9.1 sometimes leaves the end of a pipeline in its buffer until more input arrives. It ignores an empty line. */
function askValkey(valkey: Wire, commands: readonly (readonly string[])[]): Promise<string[]> {
  const nudging = setInterval(() => valkey.socket.write('\r\n'), NUDGE_INTERVAL_MS);
  return valkey.pipeline(commands).finally(() => clearInterval(nudging));
}

function shownWord(word: string): string {
  if (word.length > WORD_LENGTH_MAX) return JSON.stringify(`${word.slice(0, 8)}…${word.slice(-16)}`);
  return /^[\w:.+*(-]+$/.test(word) ? word : JSON.stringify(word);
}

function shownReply(reply: string): string {
  return JSON.stringify(reply.trimEnd().replaceAll('\r\n', ' ')).slice(1, -1);
}
