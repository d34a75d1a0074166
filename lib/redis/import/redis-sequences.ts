/** Reads a list or a stream of a Redis server in steps, as the lines of the gateway's stored form. */
import { MIB } from '../../base/limits.ts';
import type { SequenceType } from '../../protocol/collection-mark.ts';
import { ID_MAX, formatId, parseId } from '../evaluator/commands/stream-ids.ts';
import type { Bytes } from '../evaluator/resp/reply.ts';
import type { StreamMetadata } from '../evaluator/stored/group-format.ts';
import { encodeElement, encodeEntry, sizeOfLines } from '../evaluator/stored/sequence-format.ts';
import type { RedisCommand, RedisConnection } from './redis-connection.ts';
import { RedisRefusal } from './reply-parser.ts';

/** What Redis says of a sequence after its last step. */
export interface SequenceEnd {
  /** True if the steps do not add up to the sequence as it is now. */
  readonly hasChanged: boolean;
  readonly lastId?: Bytes;
  readonly hasGroups?: boolean;
  /** A stream keeps these only while it has a group. */
  readonly counts?: Omit<StreamMetadata, 'groups'>;
}

export interface SequenceReader {
  /** The highest id that has been read from a stream. */
  readonly lastId?: Bytes;
  /** Returns the next lines, up to this many. @throws KeyRefused */
  read(count: number): Promise<readonly Bytes[]>;
  /** Returns undefined if the key is gone. @throws KeyRefused */
  end(): Promise<SequenceEnd | undefined>;
}

/** Redis has refused a command for one key, for example because the key has changed its type. */
export class KeyRefused extends Error {
  readonly command: RedisCommand;
  readonly refusal: RedisRefusal;

  constructor(command: RedisCommand, refusal: RedisRefusal) {
    super(refusal.message);
    this.command = command;
    this.refusal = refusal;
  }
}

/** After the first step, the sizes so far tell how many members make about `bytes`. */
const STEP = { firstMembers: 100, membersMax: 5_000, bytes: MIB };

export function readerOf(connection: RedisConnection, key: Bytes, type: SequenceType): SequenceReader {
  return type === 'list' ? new ListReader(connection, key) : new StreamReader(connection, key);
}

/** Yields the lines in order, behind those of a stream's groups. No step is empty. */
export async function* stepsOf(
  reader: SequenceReader,
  groupLines: readonly Bytes[],
): AsyncGenerator<readonly Bytes[], void> {
  for (let start = 0; start < groupLines.length; start += STEP.membersMax) {
    yield groupLines.slice(start, start + STEP.membersMax);
  }
  for (let count = STEP.firstMembers; ;) {
    const lines = await reader.read(count);
    if (lines.length > 0) yield lines;
    if (lines.length < count) return;
    count = Math.min(Math.ceil((count * STEP.bytes) / sizeOfLines(lines)), STEP.membersMax);
  }
}

export function linesOfList(elements: readonly Bytes[]): Bytes[] {
  return elements.map((element) => encodeElement(element));
}

class ListReader implements SequenceReader {
  readonly #connection: RedisConnection;
  readonly #key: Bytes;
  #firstLine: Bytes | undefined;
  #readCount = 0;

  constructor(connection: RedisConnection, key: Bytes) {
    this.#connection = connection;
    this.#key = key;
  }

  async read(count: number): Promise<readonly Bytes[]> {
    const lines = await this.#range(this.#readCount, count);
    this.#firstLine ??= lines[0];
    this.#readCount += lines.length;
    return lines;
  }

  /** A push or a pop at the left moves all elements. In a busy queue, the length may stay the same. */
  async end(): Promise<SequenceEnd | undefined> {
    const [firstLine] = await this.#range(0, 1);
    if (firstLine === undefined || this.#readCount === 0) return undefined;
    const length = await ask(this.#connection, ['LLEN', this.#key]);
    return { hasChanged: firstLine !== this.#firstLine || length !== this.#readCount };
  }

  async #range(start: number, count: number): Promise<readonly Bytes[]> {
    const range = ['LRANGE', this.#key, String(start), String(start + count - 1)] as const;
    return linesOfList((await ask(this.#connection, range)) as Bytes[]);
  }
}

class StreamReader implements SequenceReader {
  readonly #connection: RedisConnection;
  readonly #key: Bytes;
  #lastId = 0n;
  #readCount = 0;

  constructor(connection: RedisConnection, key: Bytes) {
    this.#connection = connection;
    this.#key = key;
  }

  get lastId(): Bytes {
    return formatId(this.#lastId);
  }

  async read(count: number): Promise<readonly Bytes[]> {
    if (this.#lastId === ID_MAX) return [];
    // Redis before 6.2 has no exclusive bounds.
    const range = ['XRANGE', this.#key, formatId(this.#lastId + 1n), '+', 'COUNT', String(count)] as const;
    const entries = (await ask(this.#connection, range)) as [id: Bytes, fields: Bytes[]][];
    if (entries.length > 0) this.#lastId = parseId(entries.at(-1)![0]);
    this.#readCount += entries.length;
    return entries.map(([id, fields]) => encodeEntry({ id, fields }));
  }

  async end(): Promise<SequenceEnd | undefined> {
    const command = ['XINFO', 'STREAM', this.#key] as const;
    const info = (await this.#connection.tryCall(command)) as readonly unknown[] | RedisRefusal;
    if (info instanceof RedisRefusal) {
      if (info.message.includes('no such key')) return undefined;
      throw new KeyRefused(command, info);
    }
    const fields = fieldsOf(info);
    const lastId = parseId(String(fields['last-generated-id']));
    return {
      hasChanged: fields['length'] !== this.#readCount,
      // A stream that was deleted and made again may have lower ids than those that were read.
      lastId: formatId(lastId > this.#lastId ? lastId : this.#lastId),
      hasGroups: Number(fields['groups']) > 0,
      // Redis before 7.0 has neither field.
      counts: {
        entriesAdded: Math.min(
          Math.max(Number(fields['entries-added'] ?? 0), this.#readCount),
          Number.MAX_SAFE_INTEGER,
        ),
        maxDeletedId: (fields['max-deleted-entry-id'] as Bytes | undefined) ?? '0-0',
      },
    };
  }
}

/** Takes a reply of XINFO, in which each name is followed by its value. */
export function fieldsOf(reply: readonly unknown[]): Record<string, unknown> {
  return Object.fromEntries(
    reply.flatMap((name, index) => (index % 2 === 0 ? [[String(name), reply[index + 1]]] : [])),
  );
}

/** @throws KeyRefused */
export async function ask(connection: RedisConnection, command: RedisCommand): Promise<unknown> {
  const reply = await connection.tryCall(command);
  if (reply instanceof RedisRefusal) throw new KeyRefused(command, reply);
  return reply;
}
