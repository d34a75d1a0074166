/** The commands that add, read and remove the entries of streams. */
import { type Bytes, OK, type Reply, ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import { decodeEntry, encodeEntry } from '../stored/sequence-format.ts';
import type { Sequence } from '../stored/sequence.ts';
import type { View } from '../view/view.ts';
import {
  type Arguments,
  type Blocking,
  type DataCommand,
  type DataCommands,
  READ,
  WRITE,
  parseInteger,
  syntaxError,
  wrongArity,
} from './command.ts';
import {
  ID_MAX,
  type StreamId,
  formatId,
  idAt,
  idOf,
  indexOfId,
  lastIdOf,
  msOf,
  parseBound,
  parseId,
} from './stream-ids.ts';
import { StreamReadBudget } from './stream-read-budget.ts';
import { keysOfRead, parseRead } from './stream-reads.ts';
import { parseTrimming, trim } from './stream-trimming.ts';

/**
 * The cap for XSETID's ENTRIESADDED. It leaves room for the counter to grow and still be exact in a double.
 */
const ENTRIES_ADDED_MAX = 2 ** 52;

export const STREAM_COMMANDS: DataCommands = {
  xadd: { arity: -5, flags: WRITE, run: add },
  xtrim: { arity: -4, flags: WRITE, run: trimAlone },
  xdel: { arity: -3, flags: WRITE, run: remove },
  xsetid: { arity: -3, flags: WRITE, run: setLastId },
  xlen: {
    arity: 2,
    flags: READ,
    readsOneValue: true,
    run: (view, [key]) => view.sequence(key, 'stream').size,
  },
  xrange: readingRange({ isReversed: false }),
  xrevrange: readingRange({ isReversed: true }),
  xread: {
    arity: -4,
    flags: ['readonly', 'blocking'],
    keys: (args) => keysOfRead(args, 'xread'),
    run: read,
    blocks: blockingOfRead,
  },
};

/** XADD key [NOMKSTREAM] [MAXLEN | MINID [= | ~] threshold [LIMIT count]] id field value [field value ...] */
function add(view: View, [key, ...args]: Arguments): Reply {
  const { trimming, createsStream, rest } = parseTrimming(args, 'xadd');
  const [idText, ...fields] = rest;
  if (idText === undefined || fields.length === 0 || fields.length % 2 !== 0) throw wrongArity('xadd');
  if (!idText.endsWith('*') && parseId(idText) === 0n) {
    throw new ReplyError('ERR The ID specified in XADD must be greater than 0-0');
  }
  const stream = view.sequence(key, 'stream');
  if (stream.lastId === undefined && !createsStream) return null;
  const id = formatId(nextId(view, lastIdOf(stream), idText));
  stream.insert(stream.size, [encodeEntry({ id, fields })]);
  stream.lastId = id;
  if (stream.metadata !== undefined) stream.metadata.entriesAdded += 1;
  if (trimming !== undefined) trim(stream, trimming);
  view.saveMembers(key, stream);
  view.transaction.flows.note(key, 'stream', 1);
  return id;
}

/** Returns the id for XADD's new entry. `*` generates the whole id, and `MS-*` only the sequence number. */
function nextId({ nowMs }: View, lastId: StreamId, text: Bytes): StreamId {
  if (lastId === ID_MAX) {
    throw new ReplyError('ERR The stream has exhausted the last possible ID, unable to add more items');
  }
  const atLeast = (id: StreamId): StreamId => (id > lastId ? id : lastId + 1n);
  if (text === '*') return atLeast(idOf(BigInt(Math.floor(nowMs))));
  const given = parseId(text.replace(/-\*$/, ''));
  const id = text.endsWith('*') ? atLeast(given) : given;
  if (id > lastId && msOf(id) === msOf(given)) return id;
  throw new ReplyError('ERR The ID specified in XADD is equal or smaller than the target stream top item');
}

/** XTRIM key MAXLEN | MINID [= | ~] threshold [LIMIT count] */
function trimAlone(view: View, [key, ...args]: Arguments): Reply {
  const { trimming } = parseTrimming(args, 'xtrim');
  const stream = view.sequence(key, 'stream');
  const removedCount = trim(stream, trimming!);
  if (removedCount > 0) view.saveMembers(key, stream);
  return removedCount;
}

function remove(view: View, [key, ...idTexts]: Arguments): Reply {
  const stream = view.sequence(key, 'stream');
  if (stream.lastId === undefined) return 0;
  const sizeBefore = stream.size;
  for (const id of idTexts.map((text) => parseId(text))) {
    const index = indexOfId(stream, id, 'oldest');
    if (idAt(stream, index) !== id) continue;
    stream.remove(index, index + 1);
    if (stream.metadata !== undefined && id > parseId(stream.metadata.maxDeletedId)) {
      stream.metadata.maxDeletedId = formatId(id);
    }
  }
  if (stream.size < sizeBefore) view.saveMembers(key, stream);
  return sizeBefore - stream.size;
}

/**
 * XSETID key id [ENTRIESADDED count] [MAXDELETEDID id]
 * The two options are stored only if the stream has consumer groups.
 */
function setLastId(view: View, [key, idText, ...options]: Arguments): Reply {
  const id = parseId(idText);
  const { entriesAdded, maxDeletedId } = parseCounters(options, id);
  const stream = view.sequence(key, 'stream');
  const { metadata, size } = stream;
  if (stream.lastId === undefined) throw new ReplyError('ERR no such key');
  if (id < parseId(metadata?.maxDeletedId ?? '0')) throw tooSmall('The ID', 'current max_deleted_entry_id');
  if (size > 0 && id < (idAt(stream, size - 1) ?? 0n)) throw tooSmall('The ID', 'the target stream top item');
  if ((entriesAdded ?? size) < size) throw tooSmall('The entries_added', 'the target stream length');
  stream.lastId = formatId(id);
  if (metadata !== undefined) {
    metadata.entriesAdded = entriesAdded ?? metadata.entriesAdded;
    if (maxDeletedId > 0n) metadata.maxDeletedId = formatId(maxDeletedId);
  }
  view.saveMembers(key, stream);
  return OK;
}

function parseCounters(
  options: Argv,
  lastId: StreamId,
): { entriesAdded: number | undefined; maxDeletedId: StreamId } {
  let entriesAdded: number | undefined;
  let maxDeletedId = 0n;
  for (let index = 0; index < options.length; index += 2) {
    const [name, value] = [options[index]!.toUpperCase(), options[index + 1]];
    if (name === 'ENTRIESADDED' && value !== undefined) {
      entriesAdded = Math.min(Number(parseInteger(value)), ENTRIES_ADDED_MAX);
      if (entriesAdded < 0) throw new ReplyError('ERR entries_added must be positive');
    } else if (name === 'MAXDELETEDID' && value !== undefined) {
      maxDeletedId = parseId(value);
      if (lastId < maxDeletedId) throw tooSmall('The ID', 'the provided max_deleted_entry_id');
    } else throw syntaxError();
  }
  return { entriesAdded, maxDeletedId };
}

function tooSmall(subject: string, bound: string): ReplyError {
  return new ReplyError(`ERR ${subject} specified in XSETID is smaller than ${bound}`);
}

/** XRANGE key start end [COUNT count]. XREVRANGE takes the end first. */
function readingRange({ isReversed }: { readonly isReversed: boolean }): DataCommand {
  return {
    arity: -4,
    flags: READ,
    readsOneValue: true,
    run(view, [key, first, second, ...options]) {
      const firstId = parseBound(isReversed ? second : first, 'start');
      const lastId = parseBound(isReversed ? first : second, 'end');
      let count = Infinity;
      for (let index = 0; index < options.length; index += 2) {
        if (options[index]!.toUpperCase() !== 'COUNT' || index + 1 === options.length) throw syntaxError();
        count = Math.max(0, Number(parseInteger(options[index + 1]!)));
      }
      const stream = view.sequence(key, 'stream');
      if (count === 0 && stream.lastId !== undefined) return { isNullArray: true };
      const start = indexOfId(stream, firstId, 'newest');
      const end = indexOfId(stream, lastId + 1n, 'newest');
      if (isReversed) return entriesOf(stream, Math.max(start, end - count), end).reverse();
      return entriesOf(stream, start, Math.min(end, start + count));
    },
  };
}

export function entriesOf(stream: Sequence, start: number, end: number): [id: Bytes, fields: Reply][] {
  const entries = stream.decoding(() => stream.slice(start, end).map(decodeEntry));
  return entries.map(({ id, fields }) => [id, [...fields]]);
}

export function entriesWithin(
  budget: StreamReadBudget,
  stream: Sequence,
  start: number,
  count: number,
): [id: Bytes, fields: Reply][] {
  return entriesOf(stream, start, budget.takeRange(stream, start, count)).filter((entry) =>
    budget.takeEntry(entry),
  );
}

/** XREAD. The id `$` means the stream's last id, and `+` reads the stream's last entry. */
function read(view: View, args: Arguments): Reply {
  const { keys, ids, count } = parseRead(args, 'xread');
  const budget = new StreamReadBudget(keys);
  const found: [Reply, Reply][] = [];
  for (const [index, key] of keys.entries()) {
    const stream = view.sequence(key, 'stream');
    const id = ids[index]!;
    if (id === '$') continue;
    if (id === '>') {
      throw new ReplyError(
        'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
      );
    }
    const start = id === '+' ? Math.max(0, stream.size - 1) : indexOfId(stream, parseId(id) + 1n, 'newest');
    const entries = entriesWithin(budget, stream, start, count);
    if (entries.length > 0) found.push([key, entries]);
  }
  return found.length === 0 ? { isNullArray: true } : { keyed: found };
}

function blockingOfRead(args: Arguments): Blocking | undefined {
  const { keys, ids, timeoutMs } = parseRead(args, 'xread');
  if (timeoutMs === undefined) return undefined;
  const pinnedId = (id: Bytes, lastEntries: Reply): Bytes => {
    const [[lastId] = ['0']] = Array.isArray(lastEntries) ? (lastEntries as [Bytes][]) : [];
    // `$` and `+` refer to the last entry, which changes while XREAD is blocked. So that a retry returns all
    // new entries, `$` becomes the current last id, and `+` on an empty stream becomes 0.
    return id === '$' || (id === '+' && lastId === '0') ? lastId : id;
  };
  const pinning = {
    reads: keys.map((key) => ['xrevrange', key, '+', '-', 'COUNT', '1']),
    pin: (replies: readonly Reply[]) => [
      ...args.slice(0, -ids.length),
      ...ids.map((id, index) => pinnedId(id, replies[index]!)),
    ],
  };
  return {
    type: 'stream',
    keys,
    args,
    timeoutMs,
    ...(ids.some((id) => id === '$' || id === '+') && { pinning }),
  };
}
