/** Reads and writes the rows of one numbered database through the client. */
import {
  type Client,
  OutcomeUnknown,
  PositionLost,
  PreconditionFailed,
  isShiplogError,
} from '../../client/index.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Words } from '../resp/command-parser.ts';
import { type Bytes, bytesOfText } from '../resp/reply.ts';
import { type Evaluation, Overtaxed } from '../transactions/evaluate.ts';
import type { Item, Rows, StoredItem } from '../transactions/view.ts';
import { KeyLayout } from './key-layout.ts';

const REPEATS_MAX = 2;

export class Database {
  readonly client: Client;
  readonly layout: KeyLayout;

  constructor(client: Client, prefix: string) {
    this.client = client;
    this.layout = new KeyLayout(prefix);
  }

  /** @throws Overtaxed if the keys or their values are too many. */
  async read(keys: Words): Promise<Rows> {
    checkKeyCount(keys.length);
    const items = new Map<Bytes, StoredItem | undefined>();
    let earliestDeadlineMs = Infinity;
    for (let start = 0; start < keys.length; start += LIMITS.readKeysMax) {
      const part = keys.slice(start, start + LIMITS.readKeysMax);
      const storedKeys = part.map((key) => this.layout.storedKey(key));
      const entries = await despite(PositionLost, () => this.client.entriesBytes(storedKeys)).catch(rethrow);
      for (const [index, key] of part.entries()) {
        const entry = entries[index];
        const deadlineMs = entry?.expires === undefined ? undefined : Date.parse(entry.expires);
        items.set(
          key,
          entry && { value: this.layout.valueIn(key, entry.value), position: entry.position, deadlineMs },
        );
        earliestDeadlineMs = Math.min(earliestDeadlineMs, deadlineMs ?? Infinity);
      }
    }
    // Each of these keys was alive when it was read, so the transaction takes place before its deadline.
    return { items, nowMs: Math.min(await this.client.now(), earliestDeadlineMs - 1) };
  }

  /**
   * Writes what was worked out on `rows`. Returns false, with nothing written, if a row that was read has changed.
   * @throws Overtaxed if that exceeds a batch.
   */
  async commit(rows: Rows, { reads, writes }: Evaluation): Promise<boolean> {
    // One request has read all rows at one position, so a transaction that only reads needs no check.
    const isOneRead = rows.items.size <= LIMITS.readKeysMax || reads.size === 0;
    if (writes.size === 0 && isOneRead) return true;
    const operations = [...new Set([...reads, ...writes.keys()])].map((key) => {
      const before = reads.has(key) ? rows.items.get(key) : undefined;
      const condition = before === undefined ? { ifAbsent: true as const } : { ifMatch: before.position };
      const storedKey = this.layout.storedKey(key);
      if (!writes.has(key)) return { check: storedKey, ...condition };
      const item = writes.get(key);
      const write =
        item === undefined
          ? { del: storedKey }
          : {
              set: storedKey,
              value: this.layout.storedValue(key, item.value),
              ttl: ttlOf(item, before, rows),
            };
      return reads.has(key) ? { ...write, ...condition } : write;
    });
    checkKeyCount(operations.length);
    try {
      await this.client.batch(operations);
      return true;
    } catch (error) {
      return error instanceof PreconditionFailed ? false : rethrow(error);
    }
  }

  count(): Promise<number> {
    return despite(PositionLost, () => this.client.count({ prefix: this.layout.prefix }));
  }

  async clear(): Promise<void> {
    await despite(OutcomeUnknown, () => this.client.clear({ prefix: this.layout.prefix }));
  }
}

/** Repeats a call after an error that a Redis client could do nothing about, such as the news of a restore. */
export async function despite<Result>(
  kind: typeof PositionLost,
  call: () => Promise<Result>,
): Promise<Result> {
  for (let repeats = 0; ; repeats += 1) {
    try {
      return await call();
    } catch (error) {
      if (repeats === REPEATS_MAX || !(error instanceof kind)) throw error;
    }
  }
}

/** A deadline goes as a lifetime, so that a key never gets less time than its client has asked for. */
function ttlOf({ deadlineMs }: Item, before: Item | undefined, { nowMs }: Rows): string | undefined {
  if (deadlineMs === undefined) return undefined;
  return deadlineMs === before?.deadlineMs ? 'keep' : `${deadlineMs - nowMs}ms`;
}

function checkKeyCount(count: number): void {
  if (count <= LIMITS.batchOperationsMax) return;
  throw new Overtaxed(
    `ERR nothing was written: got ${count} keys at once, expected at most ${LIMITS.batchOperationsMax}`,
  );
}

function rethrow(error: unknown): never {
  if (!isShiplogError(error) || !error.code.endsWith('too-large')) throw error;
  throw new Overtaxed(bytesOfText(`ERR nothing was written: ${error.message}`), { cause: error });
}
