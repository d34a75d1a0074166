/** Sends Redis commands to a node as a gateway would, without HTTP. */
// The primary's first call would otherwise load this module from the disk, for which a fake clock does not wait.
// oxlint-disable-next-line import/no-unassigned-import
import '../../../../lib/redis/primary/commands/redis-calls.ts';
import type {
  PollWrite,
  RedisResult,
  RedisWrite,
} from '../../../../lib/redis/primary/commands/redis-write.ts';
import { Grant } from '../../../../lib/http/access/grant.ts';
import { EVALUATOR_VERSION, type RedisRequest } from '../../../../lib/redis/protocol/redis-document.ts';
import { RedisSupport } from '../../../../lib/redis/primary/redis-support.ts';
import type { Node } from '../../../../lib/node/node.ts';

export type CallTerms = Partial<Pick<RedisWrite, 'grant' | 'durability' | 'needsRecord' | 'request'>> & {
  readonly document?: Partial<RedisRequest>;
  readonly poll?: PollWrite;
};

let requestCount = 0;

export function newRequest(): RedisWrite['request'] {
  requestCount += 1;
  return { requestId: String(requestCount).padStart(32, 'a'), fingerprint: '1'.repeat(16) };
}

/** Each command is a line of arguments. All of them form one transaction. */
export function documentOf(commands: readonly string[]): RedisRequest {
  const transaction = {
    commands: commands.map((line) => line.split(' ')),
    watched: [],
    seed: 1,
    respVersion: 2,
  } as const;
  return {
    version: EVALUATOR_VERSION,
    prefix: 'db/',
    channelPrefix: 'redis/channels/',
    leafBytes: 16_384,
    transactions: [transaction],
  };
}

export function executeRedis(
  node: Node,
  commands: readonly string[],
  terms: CallTerms = {},
): Promise<RedisResult> {
  return RedisSupport.of(node).execute({
    grant: Grant.ANONYMOUS,
    durability: {},
    needsRecord: false,
    request: newRequest(),
    noteKey: () => {},
    ...terms,
    document: { ...documentOf(commands), ...terms.document },
  });
}
