/** The commands of streams, without consumer groups. */
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { Words } from '../resp/words.ts';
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
  lastIdOf,
  msOf,
  parseBound,
  parseId,
  placeOf,
} from './stream-ids.ts';
import { parseTrimming, trim } from './stream-trimming.ts';

interface ReadQuery {
  readonly keys: Words;
  readonly ids: Words;
  readonly count: number;
  readonly timeoutMs: number | undefined;
}

export const STREAM_COMMANDS: DataCommands = {
  xadd: { arity: -5, flags: WRITE, run: add },
  xtrim: { arity: -4, flags: WRITE, run: trimAlone },
  xdel: { arity: -3, flags: WRITE, run: remove },
  xlen: {
    arity: 2,
    flags: READ,
    readsOneValue: true,
    run: (view, [key]) => view.sequence(key, 'stream').size,
  },
  xrange: readingRange({ isReversed: false }),
  xrevrange: readingRange({ isReversed: true }),
  xread: { arity: -4, flags: ['readonly', 'blocking'], keys: keysOfRead, run: read, blocks: blockingOfRead },
};

/** XADD key [NOMKSTREAM] [MAXLEN | MINID [= | ~] threshold [LIMIT count]] id field value [field value ...] */
function add(view: View, [key, ...words]: Arguments): Reply {
  const { trimming, createsStream, rest } = parseTrimming(words, 'xadd');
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
  if (trimming !== undefined) trim(stream, trimming);
  view.saveMembers(key, stream);
  return id;
}

/** A `*` stands for the whole id, or for its sequence number. */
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
function trimAlone(view: View, [key, ...words]: Arguments): Reply {
  const { trimming } = parseTrimming(words, 'xtrim');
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
    const place = placeOf(stream, id, 'oldest');
    if (idAt(stream, place) === id) stream.remove(place, place + 1);
  }
  if (stream.size < sizeBefore) view.saveMembers(key, stream);
  return sizeBefore - stream.size;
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
      const start = placeOf(stream, firstId, 'newest');
      const end = placeOf(stream, lastId + 1n, 'newest');
      if (isReversed) return entriesOf(stream, Math.max(start, end - count), end).reverse();
      return entriesOf(stream, start, Math.min(end, start + count));
    },
  };
}

function entriesOf(stream: Sequence, start: number, end: number): Reply[] {
  const entries = stream.decoding(() => stream.slice(start, end).map(decodeEntry));
  return entries.map(({ id, fields }) => [id, [...fields]]);
}

/** XREAD [COUNT count] [BLOCK ms] STREAMS key [key ...] id [id ...] */
function parseRead(args: Words): ReadQuery {
  let count = Infinity;
  let timeoutMs: number | undefined;
  for (let index = 0; index + 1 < args.length; index += 2) {
    const [name, value] = [args[index]!.toUpperCase(), args[index + 1]!];
    if (name === 'STREAMS') return { ...keysAndIds(args.slice(index + 1)), count, timeoutMs };
    if (name === 'COUNT') count = parseInteger(value) > 0 ? Number(value) : Infinity;
    else if (name === 'BLOCK') timeoutMs = parseTimeoutMs(value);
    else if (name === 'NOACK' || (name === 'GROUP' && index + 2 < args.length)) {
      throw new ReplyError(
        `ERR The ${name} option is only supported by XREADGROUP. You called XREAD instead.`,
      );
    } else break;
  }
  throw syntaxError();
}

function keysAndIds(words: Words): Pick<ReadQuery, 'keys' | 'ids'> {
  if (words.length % 2 === 0) {
    return { keys: words.slice(0, words.length / 2), ids: words.slice(words.length / 2) };
  }
  throw new ReplyError(
    "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.",
  );
}

function parseTimeoutMs(text: Bytes): number {
  const timeoutMs = Number(parseInteger(text, 'ERR timeout is not an integer or out of range'));
  if (timeoutMs < 0) throw new ReplyError('ERR timeout is negative');
  if (timeoutMs >= 2 ** 63) throw new ReplyError('ERR timeout is out of range');
  return timeoutMs === 0 ? Infinity : timeoutMs;
}

function keysOfRead(args: Words): Words {
  try {
    return parseRead(args).keys;
  } catch (error) {
    if (error instanceof ReplyError) return [];
    throw error;
  }
}

/** The id `$` stands for the stream's last id, and `+` for the id before its last entry. */
function read(view: View, args: Arguments): Reply {
  const { keys, ids, count } = parseRead(args);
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
    const start = id === '+' ? Math.max(0, stream.size - 1) : placeOf(stream, parseId(id) + 1n, 'newest');
    const entries = entriesOf(stream, start, Math.min(stream.size, start + count));
    if (entries.length > 0) found.push([key, entries]);
  }
  return found.length === 0 ? { isNullArray: true } : { keyed: found };
}

function blockingOfRead(args: Arguments): Blocking | undefined {
  const { keys, ids, timeoutMs } = parseRead(args);
  if (timeoutMs === undefined) return undefined;
  const pinnedId = (id: Bytes, lastEntries: Reply): Bytes => {
    const [[lastId] = ['0']] = Array.isArray(lastEntries) ? (lastEntries as [Bytes][]) : [];
    // A `+` that has to wait belongs to an empty stream, and then takes all new entries.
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
