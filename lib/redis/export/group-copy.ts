/**
 * Makes the commands that rebuild a stream's consumer groups in Redis.
 *
 * Only XCLAIM can make an entry pending with a given time and count, and it needs the entry. So a *placeholder* stands
 * in for each pending entry that was deleted, until all groups have claimed theirs.
 */
import { formatId, parseId } from '../evaluator/commands/stream-ids.ts';
import type { Bytes } from '../evaluator/resp/reply.ts';
import type { GroupsContent, MemberArguments } from './gateway-entries.ts';

export type GroupCommand = readonly ['XGROUP' | 'XREADGROUP' | 'XCLAIM' | 'XDEL' | 'XSETID', ...Bytes[]];

export class GroupCopy {
  readonly #content: GroupsContent;
  readonly #placeholderIds: Bytes[] = [];

  constructor(content: GroupsContent) {
    this.#content = content;
  }

  /** Yields the entries and the placeholders in the order of their ids. */
  *withPlaceholders(entries: Iterable<MemberArguments>): Generator<MemberArguments, void> {
    const ids = new Set(this.#content.groups.flatMap(({ pending }) => pending.map(({ id }) => parseId(id))));
    const falling = [...ids].sort((one, other) => (one < other ? 1 : -1));
    for (const entry of entries) {
      const id = parseId(entry[0]!);
      while (falling.length > 0 && falling.at(-1)! < id) yield this.#placeholder(falling.pop()!);
      if (falling.at(-1) === id) falling.pop();
      yield entry;
    }
    while (falling.length > 0) yield this.#placeholder(falling.pop()!);
  }

  /**
   * Yields the commands for a key that has all results of `withPlaceholders`.
   * @param hasCounts false for Redis before 7.0, which counts neither added nor read entries.
   */
  *commands(key: Bytes, lastId: Bytes, hasCounts: boolean): Generator<GroupCommand, void> {
    const { groups, entriesAdded, maxDeletedId } = this.#content;
    for (const { name, lastId: deliveredId, consumers, pending } of groups) {
      yield ['XGROUP', 'CREATE', key, name, deliveredId];
      for (const consumer of consumers) {
        // Redis before 6.2 lacks CREATECONSUMER, but a consumer's look at its own entries creates it too.
        yield hasCounts
          ? ['XGROUP', 'CREATECONSUMER', key, name, consumer.name]
          : ['XREADGROUP', 'GROUP', name, consumer.name, 'STREAMS', key, '0'];
      }
      for (const { id, consumer, deliveredMs, deliveryCount } of pending) {
        const history = ['TIME', String(deliveredMs), 'RETRYCOUNT', String(deliveryCount)];
        yield ['XCLAIM', key, name, consumer, '0', id, ...history, 'FORCE', 'JUSTID'];
      }
    }
    for (const id of this.#placeholderIds) yield ['XDEL', key, id];
    if (!hasCounts) return;
    yield ['XSETID', key, lastId, 'ENTRIESADDED', String(entriesAdded), 'MAXDELETEDID', maxDeletedId];
    for (const { name, lastId: deliveredId, entriesRead } of groups) {
      yield ['XGROUP', 'SETID', key, name, deliveredId, 'ENTRIESREAD', String(entriesRead ?? -1)];
    }
  }

  #placeholder(id: bigint): MemberArguments {
    this.#placeholderIds.push(formatId(id));
    return [formatId(id), '', ''];
  }
}
