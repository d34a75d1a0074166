/**
 * Explains why a subscription to keyspace notifications would get no events. This module is pure.
 *
 * A warning never quotes the client's input, so there are only a few dozen different ones.
 */
import { Glob } from '../../evaluator/commands/glob.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { EventFlags } from '../../protocol/event-flags.ts';
import { CLASSES, type EventName } from './keyspace-events.ts';
import type { SubscriptionKind } from './subscriber.ts';

/** The events of Redis that a gateway never sends, after what it sends in their place. */
const REPLACED_EVENTS = {
  set: 'append setrange setbit incrby incrbyfloat pfadd',
  hset: 'hdel hincrby hincrbyfloat',
  sadd: 'srem spop sinterstore sunionstore sdiffstore',
  zadd: 'zincr zrem zpopmin zpopmax zremrangebyscore zremrangebyrank zremrangebylex zinterstore zunionstore zdiffstore zrangestore',
  rpush: 'lpush lpop rpop linsert lset lrem ltrim sortstore',
  xadd: 'xdel xtrim xsetid xgroup-create xgroup-createconsumer xgroup-delconsumer xgroup-destroy xgroup-setid',
  del: 'rename_from move_from',
  expired: 'evicted',
  "the write event of the key's type, such as set or hset,": 'new rename_to move_to copy_to restore',
};
const REPLACEMENTS = Object.entries(REPLACED_EVENTS).flatMap(([sent, events]) =>
  events.split(' ').map((event) => ({ event, sent })),
);
const SENT_EVENTS = Object.keys(CLASSES) as readonly EventName[];
const START = 'a client has subscribed to';

export function silenceWarnings(kind: SubscriptionKind, names: Argv, flags: EventFlags): string[] {
  if (!flags.sends()) {
    return [
      `${START} keyspace notifications, which are off: CONFIG SET notify-keyspace-events KEA turns them on`,
    ];
  }
  return names.flatMap((name) => warningAbout(kind, name, flags) ?? []);
}

function warningAbout(kind: SubscriptionKind, name: Bytes, flags: EventFlags): string | undefined {
  if (name.startsWith('__keyspace')) return flags.has('K') ? undefined : lacking('__keyspace channels', 'K');
  // A pattern that may also match the channel of a key, as `__key*__:lock` does, is not judged.
  const eventPart = /^__keyevent[^:]*:(.*)$/s.exec(name)?.[1];
  if (eventPart === undefined) return undefined;
  const glob = kind === 'pattern' ? new Glob(eventPart) : undefined;
  const matches = (event: string): boolean => glob?.matches(event) ?? event === eventPart;
  const sent = SENT_EVENTS.filter(matches);
  if (sent.length > 0) {
    if (!flags.has('E')) return lacking('__keyevent channels', 'E');
    const isOn = sent.some((event) => flags.has(CLASSES[event]));
    return isOn ? undefined : lacking(`the event ${sent[0]}`, CLASSES[sent[0]!]);
  }
  const replaced = REPLACEMENTS.find(({ event }) => matches(event));
  return replaced === undefined
    ? `${START} a __keyevent channel that never fires: the events are ${SENT_EVENTS.join(', ')}`
    : `${START} the event ${replaced.event}, which never fires: subscribe to ${replaced.sent} instead`;
}

function lacking(what: string, letter: string): string {
  return `${START} ${what}, but notify-keyspace-events lacks the letter ${letter}`;
}
