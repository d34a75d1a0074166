/** Holds all consumer groups of a stream in memory, for the commands that copy or rewrite the whole stream. */
import { ConsumerGroup } from '../evaluator/commands/consumer-group.ts';
import { parseId } from '../evaluator/commands/stream-ids.ts';
import type { Bytes } from '../evaluator/resp/reply.ts';
import {
  type Consumer,
  type GroupHeader,
  type PendingEntry,
  encodeConsumer,
  encodePending,
} from '../evaluator/stored/group-format.ts';
import type { Sequence } from '../evaluator/stored/sequence.ts';

export interface WholeGroup extends Readonly<Pick<GroupHeader, 'name' | 'lastId' | 'entriesRead'>> {
  readonly consumers: readonly Pick<Consumer, 'name' | 'seenMs' | 'activeMs'>[];
  /** Sorted by id. Each belongs to one of the consumers. */
  readonly pending: readonly PendingEntry[];
}

/** @throws ReplyError if the stream is damaged. */
export function wholeGroupsOf(stream: Sequence): WholeGroup[] {
  return ConsumerGroup.all(stream).map((group) => ({
    ...group.header,
    consumers: group.consumers(),
    pending: [...group.pendingFrom(0n)],
  }));
}

/** Lays out consumer groups as format 4 stores them: a summary of each, and the lines before the entries. */
export function layOutGroups(groups: readonly WholeGroup[]): { headers: GroupHeader[]; lines: Bytes[] } {
  const sorted = groups.toSorted(byName);
  const headers = sorted.map(({ name, lastId, entriesRead, consumers, pending }) => ({
    name,
    lastId,
    entriesRead,
    consumerCount: consumers.length,
    pendingCount: pending.length,
  }));
  return { headers, lines: sorted.flatMap(linesOf) };
}

/** Returns false if a gateway's binary searches could miss a part of these groups. */
export function areSound(groups: readonly WholeGroup[]): boolean {
  const isSound = ({ lastId, consumers, pending }: WholeGroup): boolean => {
    const names = new Set(consumers.map(({ name }) => name));
    const ids = pending.map(({ id }) => parseId(id));
    return (
      parseId(lastId) >= 0n &&
      names.size === consumers.length &&
      pending.every(({ consumer }, index) => names.has(consumer) && ids[index]! > (ids[index - 1] ?? 0n))
    );
  };
  return new Set(groups.map(({ name }) => name)).size === groups.length && groups.every(isSound);
}

function linesOf({ consumers, pending }: WholeGroup): Bytes[] {
  const ownedBy = Map.groupBy(pending, ({ consumer }) => consumer);
  const consumerLines = consumers.toSorted(byName).map((consumer) => {
    const owned = ownedBy.get(consumer.name) ?? [];
    return encodeConsumer({ ...consumer, pendingCount: owned.length, lowestId: owned[0]?.id ?? '0-0' });
  });
  return consumerLines.concat(pending.map(encodePending));
}

function byName(one: { readonly name: Bytes }, other: { readonly name: Bytes }): number {
  return one.name < other.name ? -1 : 1;
}
