/**
 * Names keys of several databases within one transaction. A transaction's *home* is the database in which it starts, and
 * its keys there have their plain names. A key of another database is *qualified*: its name follows a character that
 * stands for the database's number. That character is no byte, so no client can send it.
 */
import type { Bytes } from '../resp/reply.ts';

/** The character for database 0, and the first of Unicode's private use area. */
const FIRST_MARK = 0xe000;

/** Returns the key `name` of database `index`. It is qualified unless that database is `home`. */
export function keyOfDatabase(index: number, name: Bytes, home?: number): Bytes {
  return index === home ? name : String.fromCharCode(FIRST_MARK + index) + name;
}

export function isQualified(key: Bytes): boolean {
  return key.charCodeAt(0) >= FIRST_MARK;
}

/** Returns the number of a qualified key's database, and undefined for any other key. */
export function databaseOfKey(key: Bytes): number | undefined {
  return isQualified(key) ? key.charCodeAt(0) - FIRST_MARK : undefined;
}

/** Returns the name that clients know. */
export function plainKey(key: Bytes): Bytes {
  return isQualified(key) ? key.slice(1) : key;
}
