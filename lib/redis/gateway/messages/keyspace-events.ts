/** Turns a change in the log into Redis' keyspace notifications. This module is pure. */
import { type MarkedType, markedTypeOf } from '../../../protocol/collection-mark.ts';
import { OUTLINE_VALUE_BYTES } from '../../../protocol/watch-outline.ts';
import type { OutlinedChange } from '../../client/watch-client.ts';
import type { Message } from '../../evaluator/stored/channel-layout.ts';
import { latin1Of } from '../../evaluator/stored/key-layout.ts';
import type { EventFlags } from '../../protocol/event-flags.ts';
import type { RedisKey } from '../store/databases.ts';

/** The letter of each event's class in `notify-keyspace-events`. */
export const CLASSES = {
  set: '$',
  del: 'g',
  expire: 'g',
  persist: 'g',
  expired: 'x',
  hset: 'h',
  sadd: 's',
  zadd: 'z',
  rpush: 'l',
  xadd: 't',
} as const;

export type EventName = keyof typeof CLASSES;

/** The log does not say which command has changed a value, so each type has one event. */
const COLLECTION_EVENTS: Readonly<Record<MarkedType, EventName>> = {
  hash: 'hset',
  set: 'sadd',
  zset: 'zadd',
  list: 'rpush',
  stream: 'xadd',
};

export function notificationsOf(
  change: OutlinedChange,
  { index, key }: RedisKey,
  flags: EventFlags,
): Message[] {
  const messages: Message[] = [];
  for (const event of eventsOf(change)) {
    if (!flags.has(CLASSES[event])) continue;
    if (flags.has('K')) messages.push({ channel: `__keyspace@${index}__:${key}`, payload: event });
    if (flags.has('E')) messages.push({ channel: `__keyevent@${index}__:${event}`, payload: key });
  }
  return messages;
}

function eventsOf({ deleted, kept, expires, value }: OutlinedChange): readonly EventName[] {
  if (deleted !== undefined) return [deleted === 'expired' ? 'expired' : 'del'];
  if (kept === 'value') return [expires === undefined ? 'persist' : 'expire'];
  const type = markedTypeOf(latin1Of(value!.subarray(0, OUTLINE_VALUE_BYTES)));
  const write = type === undefined ? 'set' : COLLECTION_EVENTS[type];
  return expires === undefined || kept === 'deadline' ? [write] : [write, 'expire'];
}
