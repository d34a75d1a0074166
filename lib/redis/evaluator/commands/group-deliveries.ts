/** The commands with which consumers read, acknowledge and claim stream entries. */
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { PendingEntry } from '../stored/group-format.ts';
import type { View } from '../view/view.ts';
import {
  type Arguments,
  type Blocking,
  type DataCommands,
  READ,
  WRITE,
  parseInteger,
  quoted,
  syntaxError,
} from './command.ts';
import { ConsumerGroup } from './consumer-group.ts';
import { type StreamId, formatId, idAt, indexOfId, parseBound, parseId } from './stream-ids.ts';
import { StreamReadBudget } from './stream-read-budget.ts';
import { type ReadQuery, keysOfRead, parseRead } from './stream-reads.ts';
import { entriesOf, entriesWithin } from './streams.ts';

interface ClaimOptions {
  readonly minIdleMs: number;
  readonly isIdsOnly: boolean;
  readonly deliveredMs: number;
  /** The RETRYCOUNT option. By default, a claim increments the delivery count, unless JUSTID is given. */
  readonly deliveryCount?: number;
  /** The FORCE option: claim the entry even if it is not pending. */
  readonly isForced?: boolean;
}

const AUTOCLAIM_COUNT = 100;
/** XAUTOCLAIM scans at most COUNT times this many pending entries. */
const ATTEMPTS_PER_CLAIM = 10;
const AUTOCLAIM_COUNT_MAX = 2n ** 59n - 1n;

export const GROUP_DELIVERY_COMMANDS: DataCommands = {
  xreadgroup: {
    arity: -7,
    flags: ['write', 'blocking'],
    keys: (args) => keysOfRead(args, 'xreadgroup'),
    run: read,
    blocks: blockingOfRead,
  },
  xack: { arity: -4, flags: WRITE, run: acknowledge },
  xpending: { arity: -3, flags: READ, run: listPending },
  xclaim: { arity: -6, flags: WRITE, run: claim },
  xautoclaim: { arity: -6, flags: WRITE, run: claimIdle },
};

/**
 * XREADGROUP. The id `>` reads new entries. Any other id reads the consumer's pending entries after that id.
 */
function read(view: View, args: Arguments): Reply {
  const query = parseRead(args, 'xreadgroup');
  const { keys, ids, groupName, consumer } = query;
  const sources = keys.map((key, index) => ({
    key,
    group: groupOf(view, key, groupName!, ' in XREADGROUP with GROUP option'),
    afterId: parseReadId(ids[index]!),
  }));
  const budget = new StreamReadBudget(keys);
  const found: [Reply, Reply][] = [];
  for (const { key, group, afterId } of sources) {
    group.join(consumer!, nowMsOf(view));
    const entries =
      afterId === undefined
        ? deliverNew(view, group, query, budget)
        : deliverAgain(view, group, query, budget, afterId);
    if (afterId === undefined) view.transaction.flows.note(key, 'stream', -entries.length);
    if (entries.length > 0 || afterId !== undefined) found.push([key, entries]);
    save(view, key, group);
  }
  return found.length === 0 ? { isNullArray: true } : { keyed: found };
}

function parseReadId(text: Bytes): StreamId | undefined {
  if (text !== '$' && text !== '+') return text === '>' ? undefined : parseId(text);
  throw new ReplyError(
    `ERR The ${text} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer ` +
      `by specifying a proper ID, or use the > ID to get new messages. The ${text} ID would just return an empty result set.`,
  );
}

function deliverNew(
  view: View,
  group: ConsumerGroup,
  { consumer, count, needsAck }: ReadQuery,
  budget: StreamReadBudget,
): Reply[] {
  const { stream, header } = group;
  const start = indexOfId(stream, parseId(header.lastId) + 1n, 'newest');
  const entries = entriesWithin(budget, stream, start, count);
  if (entries.length === 0) return [];
  const nowMs = nowMsOf(view);
  header.lastId = entries.at(-1)![0];
  header.entriesRead = Math.max(0, stream.metadata!.entriesAdded - (stream.size - start - entries.length));
  if (needsAck) {
    group.setAllPending(
      entries.map(([id]) => ({ id, consumer: consumer!, deliveredMs: nowMs, deliveryCount: 1 })),
    );
  }
  group.noteSeen(consumer!, nowMs, { isActive: needsAck });
  view.transaction.hasTaken = true;
  return entries;
}

/**
 * Redelivers a consumer's pending entries. An entry that was deleted from the stream is returned without
 * fields, and its delivery count does not change.
 */
function deliverAgain(
  view: View,
  group: ConsumerGroup,
  { consumer, count }: ReadQuery,
  budget: StreamReadBudget,
  afterId: StreamId,
): Reply[] {
  const nowMs = nowMsOf(view);
  const replies: Reply[] = [];
  const owned = [...group.pendingOf(consumer!, afterId + 1n).take(count)];
  if (owned.length === 0) return [];
  // A consumer's pending entries are often consecutive, so read one range, and search only for the rest.
  const { stream } = group;
  const { pageMissCount } = view;
  const start = indexOfId(stream, parseId(owned[0]!.id), 'newest');
  const adjacent = entriesOf(stream, start, budget.takeRange(stream, start, owned.length));
  // The command will run again with the missing page.
  if (view.pageMissCount > pageMissCount) return [];
  let hasDelivered = false;
  for (const [index, pending] of owned.entries()) {
    const entry = adjacent[index]?.[0] === pending.id ? adjacent[index] : entryOf(group, parseId(pending.id));
    const reply: Reply = entry ?? [pending.id, { isNullArray: true }];
    if (!budget.takeEntry(reply)) break;
    replies.push(reply);
    if (entry === undefined) continue;
    group.setPending({ ...pending, deliveredMs: nowMs, deliveryCount: pending.deliveryCount + 1 });
    hasDelivered = true;
  }
  if (hasDelivered) group.noteSeen(consumer!, nowMs, { isActive: false });
  view.transaction.hasTaken ||= hasDelivered;
  return replies;
}

/**
 * XREADGROUP blocks only if it has BLOCK and all ids are `>`. A read of pending entries replies immediately.
 */
function blockingOfRead(args: Arguments): Blocking | undefined {
  const { keys, ids, timeoutMs } = parseRead(args, 'xreadgroup');
  if (timeoutMs === undefined || ids.some((id) => id !== '>')) return undefined;
  return { type: 'stream', keys, args, timeoutMs, delivers: true };
}

/** XACK key group id [id ...] */
function acknowledge(view: View, [key, groupName, ...idTexts]: Arguments): Reply {
  const group = ConsumerGroup.find(view.sequence(key, 'stream'), groupName);
  if (group === undefined) return 0;
  const count = idTexts.map((text) => parseId(text)).filter((id) => group.deletePending(id)).length;
  save(view, key, group);
  return count;
}

/** XPENDING key group [[IDLE ms] start end count [consumer]] */
function listPending(view: View, [key, groupName, ...args]: Arguments): Reply {
  if ((args as Argv).length === 0) return summaryOf(groupOf(view, key, groupName));
  if (args.length < 3 || args.length > 6) throw syntaxError();
  const hasIdle = args[0].toUpperCase() === 'IDLE';
  const minIdleMs = hasIdle ? Number(parseInteger(args[1]!)) : 0;
  const [start, end, countText, consumer] = args.slice(hasIdle ? 2 : 0);
  if (countText === undefined) throw syntaxError();
  const count = Number(parseInteger(countText));
  const [firstId, lastId] = [parseBound(start!, 'start'), parseBound(end!, 'end')];
  const group = groupOf(view, key, groupName);
  const replies: Reply[] = [];
  for (const entry of consumer === undefined
    ? group.pendingFrom(firstId)
    : group.pendingOf(consumer, firstId)) {
    if (count <= 0 || parseId(entry.id) > lastId) break;
    const idleMs = idleMsOf(view, entry);
    if (
      idleMs >= minIdleMs &&
      replies.push([entry.id, entry.consumer, idleMs, entry.deliveryCount]) === count
    ) {
      break;
    }
  }
  return replies;
}

function summaryOf(group: ConsumerGroup): Reply {
  const { pendingCount } = group.header;
  if (pendingCount === 0) return [0, null, null, { isNullArray: true }];
  const owners = group.consumers().filter((consumer) => consumer.pendingCount > 0);
  return [
    pendingCount,
    group.pendingAt(0)?.id ?? null,
    group.pendingAt(pendingCount - 1)?.id ?? null,
    owners.map((consumer) => [consumer.name, String(consumer.pendingCount)]),
  ];
}

/**
 * XCLAIM key group consumer min-idle id [id ...] [IDLE ms] [TIME ms] [RETRYCOUNT n] [FORCE] [JUSTID] [LASTID
 * id]
 */
function claim(view: View, [key, groupName, consumer, minIdle, ...args]: Arguments): Reply {
  const group = groupOf(view, key, groupName);
  const minIdleMs = Number(parseInteger(minIdle!, 'ERR Invalid min-idle-time argument for XCLAIM'));
  const ids = leadingIds(args);
  const { lastId, ...options } = parseClaimOptions(args.slice(ids.length), nowMsOf(view));
  if (lastId > parseId(group.header.lastId)) {
    group.header.lastId = formatId(lastId);
    group.isChanged = true;
  }
  group.join(consumer, nowMsOf(view));
  const outcomes = ids.map((id) => claimOne(view, group, id, consumer, { ...options, minIdleMs }));
  save(view, key, group);
  return outcomes.flatMap((outcome) => (typeof outcome === 'object' ? [outcome.reply] : []));
}

function leadingIds(args: Argv): StreamId[] {
  const ids: StreamId[] = [];
  try {
    for (const arg of args) ids.push(parseId(arg));
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error;
  }
  return ids;
}

function parseClaimOptions(
  args: Argv,
  nowMs: number,
): Omit<ClaimOptions, 'minIdleMs'> & { readonly lastId: StreamId } {
  const options = { isIdsOnly: false, isForced: false, lastId: 0n };
  let deliveredMs = nowMs;
  let deliveryCount = -1;
  for (let index = 0; index < args.length; index += 1) {
    const name = args[index]!.toUpperCase();
    const hasValue = index + 1 < args.length;
    const nextNumber = (): number =>
      Number(parseInteger(args[(index += 1)]!, `ERR Invalid ${name} option argument for XCLAIM`));
    if (name === 'FORCE') options.isForced = true;
    else if (name === 'JUSTID') options.isIdsOnly = true;
    else if (name === 'IDLE' && hasValue) deliveredMs = nowMs - nextNumber();
    else if (name === 'TIME' && hasValue) deliveredMs = nextNumber();
    else if (name === 'RETRYCOUNT' && hasValue) deliveryCount = nextNumber();
    else if (name === 'LASTID' && hasValue) options.lastId = parseId(args[(index += 1)]!);
    else throw new ReplyError(`ERR Unrecognized XCLAIM option ${quoted(args[index]!)}`);
  }
  return {
    ...options,
    deliveredMs: deliveredMs < 0 || deliveredMs > nowMs ? nowMs : deliveredMs,
    ...(deliveryCount >= 0 && { deliveryCount }),
  };
}

/** XAUTOCLAIM key group consumer min-idle start [COUNT count] [JUSTID] */
function claimIdle(view: View, [key, groupName, consumer, minIdle, start, ...args]: Arguments): Reply {
  const minIdleMs = Number(parseInteger(minIdle!, 'ERR Invalid min-idle-time argument for XAUTOCLAIM'));
  const startId = parseBound(start!, 'start');
  const { count, isIdsOnly } = parseAutoclaimOptions(args);
  const group = groupOf(view, key, groupName);
  const options = { minIdleMs, isIdsOnly, deliveredMs: nowMsOf(view) };
  group.join(consumer, nowMsOf(view));
  const claimed: Reply[] = [];
  const deleted: Reply[] = [];
  let [next] = group.pendingFrom(startId);
  for (let attempts = ATTEMPTS_PER_CLAIM * count; next !== undefined && attempts > 0; attempts -= 1) {
    if (claimed.length + deleted.length === count) break;
    const id = parseId(next.id);
    const outcome = claimOne(view, group, id, consumer, options);
    if (outcome === 'deleted') deleted.push(next.id);
    else if (outcome !== 'skipped') claimed.push(outcome.reply);
    [next] = group.pendingFrom(id + 1n);
  }
  save(view, key, group);
  return [next?.id ?? '0-0', claimed, deleted];
}

function parseAutoclaimOptions(args: Argv): { readonly count: number; readonly isIdsOnly: boolean } {
  const options = { count: AUTOCLAIM_COUNT, isIdsOnly: false };
  for (let index = 0; index < args.length; index += 1) {
    const name = args[index]!.toUpperCase();
    if (name === 'JUSTID') options.isIdsOnly = true;
    else if (name === 'COUNT' && index + 1 < args.length) {
      const message = 'ERR COUNT must be > 0';
      const count = parseInteger(args[(index += 1)]!, message);
      if (count < 1 || count > AUTOCLAIM_COUNT_MAX) throw new ReplyError(message);
      options.count = Number(count);
    } else throw syntaxError();
  }
  return options;
}

/**
 * Claims one entry for a consumer. If the entry was deleted from the stream, it is removed from the pending
 * entries instead.
 */
function claimOne(
  view: View,
  group: ConsumerGroup,
  id: StreamId,
  consumer: Bytes,
  { minIdleMs, isIdsOnly, deliveredMs, deliveryCount, isForced }: ClaimOptions,
): { readonly reply: Reply } | 'deleted' | 'skipped' {
  const entry = entryOf(group, id);
  if (entry === undefined) return group.deletePending(id) ? 'deleted' : 'skipped';
  const pending = group.pending(id);
  if (pending === undefined ? isForced !== true : idleMsOf(view, pending) < minIdleMs) return 'skipped';
  const count = deliveryCount ?? (pending?.deliveryCount ?? 1) + (isIdsOnly ? 0 : 1);
  group.setPending({ id: entry[0], consumer, deliveredMs, deliveryCount: count });
  group.noteSeen(consumer, nowMsOf(view), { isActive: true });
  view.transaction.hasTaken = true;
  return { reply: isIdsOnly ? entry[0] : entry };
}

function entryOf({ stream }: ConsumerGroup, id: StreamId): [Bytes, Reply] | undefined {
  const index = indexOfId(stream, id, 'newest');
  return idAt(stream, index) === id ? entriesOf(stream, index, index + 1)[0] : undefined;
}

function groupOf(view: View, key: Bytes, name: Bytes, context = ''): ConsumerGroup {
  const group = ConsumerGroup.find(view.sequence(key, 'stream'), name);
  if (group === undefined) {
    throw new ReplyError(`NOGROUP No such key ${quoted(key)} or consumer group ${quoted(name)}${context}`);
  }
  return group;
}

function save(view: View, key: Bytes, group: ConsumerGroup): void {
  if (group.isChanged) view.saveMembers(key, group.stream);
}

function idleMsOf(view: View, { deliveredMs }: PendingEntry): number {
  return Math.max(0, nowMsOf(view) - deliveredMs);
}

function nowMsOf({ nowMs }: View): number {
  return Math.floor(nowMs);
}
