/**
 * Reads the consumer groups of a stream from a Redis server, in steps.
 *
 * A group's last delivered id is read before its pending entries, and both before the stream's entries. So if
 * consumers work meanwhile, the copy may deliver an entry again, but it skips none.
 */
import { hash } from 'node:crypto';
import type { Clock } from '../../env/time/clock.ts';
import { ID_MAX, formatId, parseId } from '../evaluator/commands/stream-ids.ts';
import type { PendingEntry } from '../evaluator/stored/group-format.ts';
import type { Bytes } from '../evaluator/resp/reply.ts';
import type { WholeGroup } from '../collections/stream-groups.ts';
import type { RedisConnection } from './redis-connection.ts';
import { type SequenceEnd, ask, fieldsOf } from './redis-sequences.ts';

type PendingReply = [id: Bytes, consumer: Bytes, idleMs: number, deliveryCount: number];

const STEP_ENTRIES = 5_000;
/** The idle time of an entry that XNACK has released. Any consumer may claim it at once. */
const RELEASED = -1;

export class GroupReader {
  readonly #connection: RedisConnection;
  readonly #key: Bytes;
  readonly #clock: Clock;

  constructor(connection: RedisConnection, key: Bytes, clock: Clock) {
    this.#connection = connection;
    this.#key = key;
    this.#clock = clock;
  }

  /** @throws KeyRefused */
  async read(): Promise<WholeGroup[]> {
    const groups: WholeGroup[] = [];
    for (const fields of await this.#describe(['XINFO', 'GROUPS', this.#key])) {
      const name = fields['name'] as Bytes;
      const pending = await this.#pendingOf(name);
      groups.push({
        name,
        lastId: String(fields['last-delivered-id']),
        // Redis before 7.0 does not count the entries that a group has read.
        entriesRead: (fields['entries-read'] as number | null | undefined) ?? null,
        consumers: await this.#consumersOf(name, pending),
        pending,
      });
    }
    return groups;
  }

  async #pendingOf(group: Bytes): Promise<PendingEntry[]> {
    const pending: PendingEntry[] = [];
    // Redis before 6.2 has no exclusive bounds.
    for (let from = 0n; from <= ID_MAX; from = parseId(pending.at(-1)!.id) + 1n) {
      const command = ['XPENDING', this.#key, group, formatId(from), '+', String(STEP_ENTRIES)] as const;
      const step = (await ask(this.#connection, command)) as PendingReply[];
      for (const [id, consumer, idleMs, count] of step) {
        const deliveredMs = idleMs === RELEASED ? 0 : this.#timeBefore(idleMs);
        // XNACK FATAL sets the count to 2⁶³ - 1, which a double rounds to a number that no client can read.
        pending.push({ id, consumer, deliveredMs, deliveryCount: Math.min(count, Number.MAX_SAFE_INTEGER) });
      }
      if (step.length < STEP_ENTRIES) break;
    }
    return pending;
  }

  /**
   * In the copy, each pending entry needs a consumer. Redis lists none for a released entry, whose owner has the
   * empty name, nor for an owner that a client has deleted meanwhile, perhaps after another has claimed its entries.
   */
  async #consumersOf(group: Bytes, pending: readonly PendingEntry[]): Promise<WholeGroup['consumers']> {
    const described = await this.#describe(['XINFO', 'CONSUMERS', this.#key, group]);
    // Redis before 7.2 has one time for both.
    const consumers = described.map(({ name, idle, inactive = idle }) => ({
      name: name as Bytes,
      seenMs: this.#timeBefore(idle as number),
      activeMs: inactive === -1 ? -1 : this.#timeBefore(inactive as number),
    }));
    const unlisted = new Set(pending.map(({ consumer }) => consumer));
    for (const { name } of consumers) unlisted.delete(name);
    return [...consumers, ...Array.from(unlisted, (name) => ({ name, seenMs: 0, activeMs: -1 }))];
  }

  async #describe(command: Parameters<typeof ask>[1]): Promise<Record<string, unknown>[]> {
    return ((await ask(this.#connection, command)) as unknown[][]).map(fieldsOf);
  }

  #timeBefore(idleMs: number): number {
    return Math.max(0, Math.floor(this.#clock.wallMs()) - idleMs);
  }
}

/**
 * Digests the state of a stream that can change without a change of its entries. It omits the times, because Redis
 * tells them relative to the moment of the read.
 */
export function fingerprintOf({ lastId, counts }: SequenceEnd, groups: readonly WholeGroup[]): string {
  const state = JSON.stringify([lastId, counts, groups], (name, value: unknown) =>
    name.endsWith('Ms') ? 0 : value,
  );
  return hash('sha256', state, 'base64');
}
