/** Draws the rows of the key list. */
import { readableBytes } from '../base/readable-units.ts';
import type { ValueSummary } from '../protocol/value-summary.ts';
import { addressOfKey } from './address.ts';
import type { ListedKey } from './folders.ts';
import { digits } from './formats.ts';
import type { NodeClock } from './node-clock.ts';
import { element, say, shortLink } from './page.ts';
import type { RedisSites } from './redis-sites.ts';

export interface ListEntry {
  /** A finding heads the keys that a search has found under another prefix. */
  readonly kind: 'folder' | 'finding' | 'key';
  /** The whole key or prefix. */
  readonly name: string;
  /** The part of the name that the row shows. */
  readonly label: string;
  readonly listed?: ListedKey;
}

const TYPES = {
  hash: { name: 'hash', one: 'field', many: 'fields' },
  set: { name: 'set', one: 'member', many: 'members' },
  zset: { name: 'sorted set', one: 'member', many: 'members' },
  list: { name: 'list', one: 'item', many: 'items' },
  stream: { name: 'stream', one: 'entry', many: 'entries' },
} as const;

export function createRow({ kind, name, label }: ListEntry, follow: () => void): HTMLLIElement {
  const address = kind === 'key' ? addressOfKey(name) : { prefix: name };
  const anchor = shortLink({ name: kind === 'finding' ? label : name, label }, address, follow);
  const cells = Array.from({ length: kind === 'key' ? 3 : 1 }, () => element('small', {}));
  return element('li', { className: kind }, anchor, ...cells);
}

/** Updates what a row says beside its name. */
export function paintRow(
  row: HTMLLIElement,
  { kind, name, listed }: ListEntry,
  sites: RedisSites,
  clock: NodeClock,
): void {
  const [first, size, lifetime] = row.querySelectorAll('small');
  if (listed === undefined) {
    return say(first!, sites.remarkOn(kind === 'finding' ? (sites.databaseOf(name)?.prefix ?? '') : name));
  }
  const { type, expires } = listed;
  const typeName = sites.isHashed(name) ? 'stored' : type === 'string' ? type : TYPES[type].name;
  say(first!, typeName);
  first!.dataset['type'] = type;
  say(size!, sizeOf(listed));
  say(lifetime!, expires === undefined ? 'never' : clock.timeLeft(expires));
}

function sizeOf(summary: ValueSummary): string {
  if (summary.type === 'string') return readableBytes(summary.bytes);
  const { one, many } = TYPES[summary.type];
  return `${digits(summary.members)} ${summary.members === 1 ? one : many}`;
}
