/**
 * Lists keys for SCAN and KEYS. Ordinary keys come first. Then come the keys that are stored under the
 * SHA-256 of their name, such as very long or binary ones.
 */
import type { CallOptions } from '../../../client/index.ts';
import { typeOf } from '../../evaluator/stored/stored-value.ts';
import { Glob } from '../../evaluator/commands/glob.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { sizeOfArgv } from '../../evaluator/resp/argv.ts';
import { type Bytes, ReplyError, bytesOfText } from '../../evaluator/resp/reply.ts';
import type { Listing, ListingRequest } from '../../evaluator/view/view.ts';
import type { Database } from './database.ts';
import { START, type ScanCursors, type ScanPoint } from './scan-cursors.ts';

/** Applies the client's timeout to each request (`read`), and accounts for the collected keys (`hold`). */
export interface ListingReader {
  read<Result>(start: (options: CallOptions) => Promise<Result>): Promise<Result>;
  hold(bytes: number): void;
}

interface Filter {
  readonly database: Database;
  readonly glob: Glob;
  readonly type?: string | undefined;
}

interface Page {
  readonly keys: Bytes[];
  readonly next: ScanPoint | undefined;
}

/** SCAN always reads this many keys. Its COUNT is only a hint, and a smaller page would be no cheaper. */
const PAGE_KEYS = 1_000;

export class KeyScans {
  readonly #cursors: ScanCursors;

  constructor(cursors: ScanCursors) {
    this.#cursors = cursors;
  }

  async list(
    database: Database,
    { cursor, pattern, type }: ListingRequest,
    reader: ListingReader,
  ): Promise<Listing> {
    const glob = new Glob(pattern);
    if (cursor === undefined) return { cursor: '0', keys: await this.#allKeys({ database, glob }, reader) };
    const { keys, next } = await reader.read(async (options) =>
      this.#pageAt(await this.#cursors.pointOf(cursor, options), { database, glob, type }, options),
    );
    return { cursor: next === undefined ? '0' : await this.#cursors.cursorOf(next), keys };
  }

  async #allKeys(filter: Filter, reader: ListingReader): Promise<Bytes[]> {
    const keys: Bytes[] = [];
    let bytes = 0;
    for (let point: ScanPoint | undefined = START; point !== undefined;) {
      const page: Page = await reader.read((options) => this.#pageAt(point!, filter, options));
      bytes += sizeOfArgv(page.keys);
      if (bytes > GATEWAY_LIMITS.outputBytesMax) throw new ReplyError('ERR too many keys match: use SCAN');
      reader.hold(bytes);
      keys.push(...page.keys);
      point = page.next;
    }
    return keys;
  }

  async #pageAt({ isHashed, after }: ScanPoint, filter: Filter, options: CallOptions): Promise<Page> {
    const { database, glob, type } = filter;
    const { layout } = database;
    const prefix = isHashed ? layout.hashedPrefix : layout.prefix + glob.prefix;
    // The value holds a key's type, and a hashed key's real name.
    const values = isHashed || type !== undefined ? ({ values: true, bytes: 'base64' } as const) : {};
    const page = await database.page({ prefix, ...values, after, limit: PAGE_KEYS, ...options });
    const keys: Bytes[] = [];
    for (const { key: storedKey, value, base64 } of page.keys) {
      if (storedKey.startsWith(layout.hashedPrefix) !== isHashed) continue;
      const stored = (): Buffer =>
        base64 === undefined ? Buffer.from(value!) : Buffer.from(base64, 'base64');
      const key = isHashed
        ? layout.keyIn(storedKey, stored())
        : bytesOfText(storedKey.slice(layout.prefix.length));
      if (key === undefined || !glob.matches(key)) continue;
      if (type === undefined || typeOf(layout.valueIn(key, stored())) === type) keys.push(key);
    }
    if (page.next !== undefined) return { keys, next: { isHashed, after: page.next } };
    if (isHashed) return { keys, next: undefined };
    const hashed = await this.#pageAt({ isHashed: true }, filter, options);
    return { keys: [...keys, ...hashed.keys], next: hashed.next };
  }
}
