/** The kinds of key that are mostly read, and the ways in which each is read and written. */
export type Command = readonly [name: string, ...args: string[]];
/** Null stands for a missing key. */
export type Value = string | null;
export type Way = 'gateway' | 'HTTP' | 'import' | 'undo';

export interface Subject {
  readonly name: string;
  /** The writes take these ways in turn. An undo takes back the write before it. */
  readonly ways: readonly Way[];
  /** True if every other write deletes the key. */
  readonly isOftenMissing?: true;
  /** Returns the keys that each write gives one value. */
  readonly keysOf: (key: string) => readonly string[];
  readonly read: (key: string) => Command;
  readonly write: (key: string, value: string) => Command;
}

const STRING: Subject = {
  name: 'string',
  ways: ['gateway', 'HTTP', 'undo', 'import', 'HTTP'],
  keysOf: (key) => [key],
  read: (key) => ['GET', key],
  write: (key, value) => ['SET', key, value],
};

export const SUBJECTS: readonly Subject[] = [
  STRING,
  { ...STRING, name: 'missing', isOftenMissing: true },
  // The key is always present, so this command writes nothing. With GET, its reply tells which write it has seen.
  { ...STRING, name: 'taken', read: (key) => ['SET', key, 'intruder', 'NX', 'GET'] },
  {
    name: 'pair',
    ways: ['gateway', 'HTTP'],
    keysOf: pairOf,
    read: (key) => ['MGET', ...pairOf(key)],
    write: (key, value) => ['MSET', ...pairOf(key).flatMap((half) => [half, value])],
  },
  {
    name: 'hash',
    ways: ['gateway', 'gateway', 'undo'],
    keysOf: (key) => [key],
    read: (key) => ['HGET', key, 'field'],
    write: (key, value) => ['HSET', key, 'field', value],
  },
];

function pairOf(key: string): string[] {
  return [`${key}:left`, `${key}:right`];
}
