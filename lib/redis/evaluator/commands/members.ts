/** What the commands of hashes, sets and sorted sets have in common. */
import type { CollectionType } from '../../../protocol/collection-mark.ts';
import { type Arguments, type DataCommand, READ, WRITE, parseInteger, syntaxError } from './command.ts';
import { Glob } from './glob.ts';
import type { Argv } from '../resp/argv.ts';
import { formatDouble } from '../resp/format-double.ts';
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { View } from '../view/view.ts';
import type { MemberMap } from '../stored/member-map.ts';
import { checksumOf } from '../stored/page-refs.ts';

/** A scan raises a lower COUNT to this, because each call costs a read from the store. */
const PAGE_MEMBERS_MIN = 1_000;
const NAMES_ONLY_OPTIONS = { hash: 'NOVALUES', set: undefined, zset: 'NOSCORES' } as const;

/** Defines a command that only reads the members of its one key. `read` gets the arguments after the key. */
export function reading<Type extends CollectionType>(
  type: Type,
  arity: number,
  read: (members: MemberMap<Type>, args: Arguments) => Reply,
): DataCommand {
  return {
    arity,
    flags: READ,
    readsOneValue: true,
    run: (view, [key, ...args]) => read(view.members(key, type), args as Argv as Arguments),
  };
}

export function removing(type: CollectionType): DataCommand {
  return { arity: -3, flags: WRITE, run: (view, [key, ...names]) => removeMembers(view, key, type, names) };
}

/** Removes members from a collection, and returns how many of them existed. */
export function removeMembers(view: View, key: Bytes, type: CollectionType, names: Argv): number {
  const members = view.members(key, type);
  members.openLeavesOf(names);
  const removed = names.filter((name) => members.delete(name));
  if (removed.length > 0) view.saveMembers(key, members);
  if (type === 'zset') for (const name of removed) view.transaction.noteRemoved(name);
  return removed.length;
}

/** HSCAN, SSCAN and ZSCAN: key cursor [MATCH pattern] [COUNT count] [NOVALUES | NOSCORES] */
export function scanning(type: CollectionType): DataCommand {
  return reading(type, -3, (members, [cursor, ...options]) => {
    if (!/^\d{1,20}$/.test(cursor)) throw new ReplyError('ERR invalid cursor');
    if (members.size === 0) return ['0', []];
    const { glob, count, isNamesOnly } = parseScanOptions(type, options);
    const pageCount = Math.max(count, PAGE_MEMBERS_MIN);
    const candidates = new Map(members.entriesFrom(Number(cursor), pageCount));
    const page = pageOf([...candidates.keys()], Number(cursor), pageCount);
    const items = page.names
      .filter((name) => glob.matches(name))
      .flatMap((name) => {
        const content = candidates.get(name)!;
        if (isNamesOnly || content === true) return [name];
        return [name, typeof content === 'number' ? formatDouble(content) : content];
      });
    return [String(page.nextCursor), items];
  });
}

function parseScanOptions(
  type: CollectionType,
  args: Argv,
): { glob: Glob; count: number; isNamesOnly: boolean } {
  const options = { glob: new Glob('*'), count: 1, isNamesOnly: false };
  const rest = args.values();
  for (const arg of rest) {
    const name = arg.toUpperCase();
    if (name === NAMES_ONLY_OPTIONS[type]) {
      options.isNamesOnly = true;
      continue;
    }
    const { value } = rest.next();
    if (value === undefined) throw syntaxError();
    if (name === 'MATCH') options.glob = new Glob(value);
    else if (name === 'COUNT' && parseInteger(value) > 0) options.count = Number(value);
    else throw syntaxError();
  }
  return options;
}

/**
 * Selects the members for one reply of a scan, in checksum order. The cursor is the next checksum, so it
 * stays valid when members are added or removed.
 */
function pageOf(names: Argv, cursor: number, count: number): { names: Argv; nextCursor: number } {
  const left = names
    .map((name) => ({ name, checksum: checksumOf(name) }))
    .filter(({ checksum }) => checksum >= cursor);
  if (left.length <= count) return { names: left.map(({ name }) => name), nextCursor: 0 };
  const last = Uint32Array.from(left, ({ checksum }) => checksum).sort()[count - 1]!;
  return {
    names: left.filter(({ checksum }) => checksum <= last).map(({ name }) => name),
    nextCursor: last + 1,
  };
}
