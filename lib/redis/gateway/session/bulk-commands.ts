/** Runs commands that may touch too many keys for one request, such as DEL or FLUSHDB, in several steps. */
import { LIMITS } from '../../../base/limits.ts';
import { type CallOptions, isShiplogError } from '../../../client/index.ts';
import type { GatewayClient, ListedKeys } from '../../client/gateway-client.ts';
import { brokenOff } from '../caller.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { type Reply, ReplyError, sizeOfReply } from '../../evaluator/resp/reply.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import type { Command, Session } from './session.ts';

interface Selection {
  readonly prefix: string;
  readonly spares?: (storedKey: string) => boolean;
}

/** Nodes of every release accept a batch of this size, even with the longest keys. */
const FLUSH_PAGE_KEYS = 4_000;

/** Runs a `divisible` command, in parts if necessary, and concatenates or sums their replies. */
export async function executeInParts(
  session: Session,
  command: Command,
  [name, ...keys]: Argv,
): Promise<Reply> {
  const isWrite = command.flags.includes('write');
  const replies: Reply[] = [];
  const atomicKeysMax = isWrite ? LIMITS.batchOperationsMax : LIMITS.readKeysMax;
  // A command that can't be atomic anyway uses small parts, which delay other clients less.
  let partSize: number = keys.length > atomicKeysMax ? COMMAND_LIMITS.partKeys : atomicKeysMax;
  let replyBytes = 0;
  for (let start = 0; start < keys.length;) {
    const part = keys.slice(start, start + partSize);
    const isDivisible = part.length > 1;
    try {
      const result = await session.execute({ commands: [[name!, ...part]], isDivisible });
      replies.push(result![0]!);
      replyBytes += sizeOfReply(result![0]!);
      start += part.length;
    } catch (error) {
      if (!(error instanceof SplitAndRetry && isDivisible)) {
        throw isWrite && start > 0 ? brokenOff(error) : error;
      }
      partSize = Math.ceil(part.length / 2);
    }
    session.replyBytes = replyBytes;
    if (session.replyBytes > GATEWAY_LIMITS.outputBytesMax) {
      throw new ReplyError(`ERR the replies have more than ${GATEWAY_LIMITS.outputBytesMax} bytes`);
    }
  }
  return replies.every((reply) => typeof reply === 'number')
    ? replies.reduce((sum, count) => sum + count)
    : replies.flat();
}

export async function flushDatabase(session: Session): Promise<void> {
  const { context, caller, database } = session;
  await context.queue.waitForPlaceholders(caller);
  await caller.call('read', (options) =>
    context.cluster.resolveInDoubt({ prefix: database.layout.prefix }, options),
  );
  await deleteUnder(session, [{ prefix: database.layout.prefix }]);
}

export async function flushAll(session: Session): Promise<void> {
  const { context, caller } = session;
  const { queue, databases, cursors } = context;
  await queue.waitForPlaceholders(caller);
  await caller.call('read', (options) => databases.resolveInDoubt(options));
  const indexes = await caller.call('read', (options) => databases.usedIndexes(options));
  await deleteUnder(
    session,
    indexes.map((index) => ownKeysOf(session, index)),
  );
  // Stored SCAN cursors contain key names, so delete them too. A token that may not (403) has stored none.
  await deleteUnder(session, [{ prefix: cursors.prefix }]).catch((error: unknown) => {
    if (!isShiplogError(error) || error.status !== 403) throw brokenOff(error);
  });
}

/**
 * Selects the keys that FLUSHALL deletes in a database. `redis/42/0/x` may be our key `0/x` in database 42,
 * or the key `x` of a gateway with `--prefix redis/42/`. Such keys are spared, except in the selected
 * database.
 */
function ownKeysOf({ context, databaseIndex }: Session, index: number): Selection {
  const { prefix } = context.databases.get(index).layout;
  const spares = (key: string): boolean => {
    if (index === databaseIndex || !context.databases.mayBeNeighbours(index, key)) return false;
    context.warn(
      `FLUSHALL spares keys that look like those of a gateway with --prefix ${prefix}; FLUSHDB in database ${index} deletes them`,
    );
    return true;
  };
  return { prefix, spares };
}

/**
 * Deletes the keys page by page. A range delete can't be cancelled, so after a timeout it could remove the
 * client's later writes.
 */
async function deleteUnder(session: Session, selections: readonly Selection[]): Promise<void> {
  const { context, caller } = session;
  let hasDeleted = false;
  try {
    for (const { prefix, spares } of selections) {
      for await (const keys of pagesUnder(session, prefix)) {
        const deletes = keys.filter(({ key }) => spares?.(key) !== true).map(({ key }) => ({ del: key }));
        if (deletes.length === 0) continue;
        await caller.call('write', (options) => context.cluster.write(deletes, options));
        hasDeleted = true;
      }
    }
  } catch (error) {
    throw hasDeleted ? brokenOff(error) : error;
  }
}

/**
 * Keys are cheapest to delete in the order of their rows. That order differs between nodes, and its listing may leave
 * keys out, so the listing in key order follows it. That one also comes first, for a database of a single page.
 */
async function* pagesUnder(
  { context: { cluster }, caller }: Session,
  prefix: string,
): AsyncGenerator<ListedKeys['keys'], void> {
  const range = { prefix, limit: FLUSH_PAGE_KEYS };
  const read = (
    list: (client: GatewayClient, options: CallOptions) => Promise<ListedKeys>,
  ): Promise<ListedKeys> => caller.call('read', (options) => cluster.read((client) => list(client, options)));
  const pageAfter = (after?: string): Promise<ListedKeys> =>
    read((client, options) => client.page({ ...range, after, ...options }));
  let page = await pageAfter();
  yield page.keys;
  if (page.next === undefined) return;
  let rows: string | undefined;
  do {
    const stored = await read((client, options) => client.pageInRowOrder({ ...range, rows }, options));
    yield stored.keys;
    rows = stored.next;
  } while (rows !== undefined);
  while (page.next !== undefined) {
    page = await pageAfter(page.next);
    yield page.keys;
  }
}
