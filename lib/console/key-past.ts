import type { HistoryEntry, HistoryLine } from '../protocol/history-document.ts';
import { bytesIn } from '../client/calls/bytes.ts';
import { queryOf } from '../client/calls/calls.ts';
import type { Access } from './access.ts';
import type { StoredValue } from './stored-value.ts';

export interface PastWrite {
  readonly type: 'set' | 'delete' | 'expire';
  readonly position: string;
  readonly time: string | null;
  /** Only a `set` has a value. */
  readonly value?: StoredValue;
  readonly expires?: string | undefined;
}

const PAGE_WRITES = 50;
/** A page ends early once its values have this many characters or bytes, to spare the browser's memory. */
const PAGE_LENGTH_MAX = 20_000_000;

/** Reads the writes of one key from the node, a page at a time. */
export class KeyPast {
  readonly key: string;
  /** The writes that have been read, newest first. */
  readonly writes: PastWrite[] = [];
  /** The write whose value the key had when the first page was read, or null if the key was missing. */
  current: PastWrite | null = null;
  /** The time at which the known past begins. The last page sets it. */
  since: string | null = null;
  isComplete = false;
  readonly #access: Access;
  #until: string | undefined;

  constructor(access: Access, key: string) {
    this.#access = access;
    this.key = key;
  }

  /** Yields the next page as it arrives. After a failure, another call goes on where this one has stopped. */
  async *readPage(signal: AbortSignal): AsyncGenerator<PastWrite | 'gap', void> {
    // With `min`, a replica waits until it has this page's own writes.
    const query = queryOf({
      limit: PAGE_WRITES,
      until: this.#until,
      bytes: 'base64',
      min: this.#access.db.position,
    });
    const target = `/history/${encodeURIComponent(this.key)}${query}`;
    let length = 0;
    for await (const line of this.#access.lines<HistoryLine>({ method: 'GET', target }, signal)) {
      if (line.type === 'done') {
        this.#until = line.next ?? undefined;
        this.isComplete = line.next === null;
        this.since = line.since;
      } else if (line.type === 'gap') {
        this.#until = line.after;
        yield 'gap';
      } else if (line.type !== 'progress' && line.position !== this.writes.at(-1)?.position) {
        const write = writeOf(line);
        if (this.#until === undefined && write.type === 'set') this.current = write;
        // `until` is inclusive. A page that begins here repeats this write, and the condition above skips it.
        this.#until = write.position;
        this.writes.push(write);
        yield write;
        length += write.value?.length ?? 0;
        if (length > PAGE_LENGTH_MAX) return;
      }
    }
  }
}

function writeOf(line: Exclude<HistoryEntry, { type: 'gap' }>): PastWrite {
  if (line.type !== 'set') return line;
  const { type, position, time, expires } = line;
  return { type, position, time, expires, value: line.value ?? bytesIn(line)! };
}
