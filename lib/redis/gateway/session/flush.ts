/**
 * FLUSHDB and FLUSHALL delete their keys page by page. A range delete can't be cancelled, so after a timeout it
 * could remove the client's later writes.
 */
import { type CallOptions, isShiplogError } from '../../../client/index.ts';
import type { GatewayClient, ListedKeys } from '../../client/gateway-client.ts';
import type { FlushNote } from '../../protocol/flush-note.ts';
import { brokenOff, isUnknownOutcome } from '../caller.ts';
import type { Session } from './session.ts';

interface DeleteBatch {
  readonly deletes: readonly { readonly del: string }[];
  /** The position at which the keys were listed. */
  readonly position: string;
  readonly isLast: boolean;
}

/** Nodes accept a batch of this size, even with the longest keys. */
const PAGE_KEYS = 4_000;
const CLIENT_NAME_BYTES_MAX = 128;

export async function flushDatabase(session: Session): Promise<void> {
  const { context, caller, database } = session;
  const { prefix } = database.layout;
  await context.queue.waitForPlaceholders(caller);
  await caller.call('read', (options) => context.cluster.resolveInDoubt({ prefix }, options));
  await flush(session, 'FLUSHDB', [prefix]);
}

export async function flushAll(session: Session): Promise<void> {
  const { context, caller } = session;
  const { queue, databases, cursors, cluster } = context;
  await queue.waitForPlaceholders(caller);
  await caller.call('read', (options) => databases.resolveInDoubt(options));
  const indexes = await caller.call('read', (options) => databases.usedIndexes(options));
  const prefixes = indexes.map((index) => databases.get(index).layout.prefix);
  await flush(session, 'FLUSHALL', prefixes);
  // Stored SCAN cursors contain key names, so delete them too. A token that may not (403) has stored none.
  try {
    for await (const { deletes } of batchesOf(session, [cursors.prefix])) {
      if (deletes.length > 0) await caller.call('write', (options) => cluster.write(deletes, options));
    }
  } catch (error) {
    if (!isShiplogError(error) || error.status !== 403) throw brokenOff(error);
  }
}

async function flush(
  session: Session,
  command: FlushNote['command'],
  prefixes: readonly string[],
): Promise<void> {
  const { context, caller, database, connection } = session;
  const prefix = prefixes.length === 1 ? prefixes[0]! : database.layout.gatewayPrefix;
  const redisClient = `${connection.addresses.remote} ${session.name.slice(0, CLIENT_NAME_BYTES_MAX)}`.trim();
  const origin = { command, prefix, gateway: context.name, redisClient };
  let note: Omit<FlushNote, 'stage'> | undefined;
  let hasDeleted = false;
  try {
    for await (const { deletes, position, isLast } of batchesOf(session, prefixes)) {
      if (deletes.length === 0 && !(isLast && hasDeleted)) continue;
      const keys = (note?.keys ?? 0) + deletes.length;
      note = { ...origin, positionBefore: note?.positionBefore ?? position, keys };
      const terms =
        isLast || !hasDeleted ? ({ ...note, stage: isLast ? 'is done' : 'begins' } as const) : undefined;
      await caller.call('write', (options) => context.cluster.deleteFlushed(deletes, terms, options));
      hasDeleted = true;
    }
  } catch (error) {
    if (hasDeleted || isUnknownOutcome(error)) void noteBreak(session, { ...note!, stage: 'broke off' });
    throw hasDeleted ? brokenOff(error) : error;
  }
}

/** The client has its error by now. */
async function noteBreak({ context: { cluster, warn } }: Session, note: FlushNote): Promise<void> {
  try {
    await cluster.sendLateNote(note);
  } catch {
    warn(`a ${note.command} of ${note.redisClient} broke off, and the primary's log may lack its end`);
  }
}

async function* batchesOf(session: Session, prefixes: readonly string[]): AsyncGenerator<DeleteBatch, void> {
  const { context, caller } = session;
  for (const prefix of prefixes) {
    for await (const { keys, position, isLast } of pagesUnder(session, prefix)) {
      const names = keys.map(({ key }) => key);
      const own = await caller.call('read', (options) => context.siteMarks.ownKeys(names, prefix, options));
      const deletes = own.map((key) => ({ del: key }));
      yield { deletes, position, isLast: isLast && prefix === prefixes.at(-1) };
    }
  }
}

/**
 * Keys are cheapest to delete in the order of their rows. That order differs between nodes, and its listing may leave
 * keys out, so the listing in key order follows it. That one also comes first, for a database of a single page.
 */
async function* pagesUnder(
  { context: { cluster }, caller }: Session,
  prefix: string,
): AsyncGenerator<ListedKeys & { readonly isLast: boolean }, void> {
  const range = { prefix, limit: PAGE_KEYS };
  const read = (
    list: (client: GatewayClient, options: CallOptions) => Promise<ListedKeys>,
  ): Promise<ListedKeys> => caller.call('read', (options) => cluster.read((client) => list(client, options)));
  const pageAfter = (after?: string): Promise<ListedKeys> =>
    read((client, options) => client.completePage({ ...range, after }, options));
  let page = await pageAfter();
  yield { ...page, isLast: page.next === undefined };
  if (page.next === undefined) return;
  let rows: string | undefined;
  do {
    const stored = await read((client, options) => client.pageInRowOrder({ ...range, rows }, options));
    yield { ...stored, isLast: false };
    rows = stored.next;
  } while (rows !== undefined);
  while (page.next !== undefined) {
    page = await pageAfter(page.next);
    yield { ...page, isLast: page.next === undefined };
  }
}
