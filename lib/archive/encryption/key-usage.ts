/** Sorts the listed objects of one cluster by the keys that they need. */
import { PLAIN } from '../../protocol/archive-document.ts';
import { parseListing } from '../format/object-names.ts';
import type { ListedObject } from '../listed-object.ts';
import type { ArchiveKeys } from './archive-keys.ts';
import { OVERHEAD_BYTES, parseSignedName, signedName } from './encrypted-object.ts';
import { neededObjects } from './needed-objects.ts';

/** An object as its readers see it, and as the store holds it. */
export interface StoredObject extends ListedObject {
  readonly storedName: string;
  /** This is `plain` if the object is not encrypted. */
  readonly keyId: string;
  /** A `rejected` object has a forged name, or is plain although that is not allowed. */
  readonly verdict: 'readable' | 'unknown-key' | 'rejected';
}

export interface OutdatedObject extends StoredObject {
  /** True if the listing also has the object under the first key. */
  readonly hasCopy: boolean;
}

export interface KeyUsage {
  readonly keys: ArchiveKeys;
  /** The readable objects that the first key has not encrypted. */
  readonly outdated: readonly OutdatedObject[];
  /** The number of objects that readers don't see: rejected ones, and those of unknown keys. */
  readonly ignoredCount: number;
  /** The objects that exist only under unknown keys. */
  readonly locked: readonly StoredObject[];
  /** The objects that the last write needs, but the key file can't read. While there are any, every call fails. */
  readonly lacking: readonly StoredObject[];
  /** The locked objects on which readable ones may depend. While there are any, nothing may be deleted. */
  readonly supporting: readonly StoredObject[];
}

export function judgeObject({ keys, readsPlain }: ArchiveKeys, listed: ListedObject): StoredObject {
  const storedName = listed.name;
  const signed = parseSignedName(storedName);
  if (signed === undefined) {
    return { ...listed, storedName, keyId: PLAIN, verdict: readsPlain ? 'readable' : 'rejected' };
  }
  const { name, keyId } = signed;
  const key = keys.find(({ id }) => id === keyId);
  const isAuthentic = key !== undefined && signedName(key, name) === storedName;
  const verdict = key === undefined ? 'unknown-key' : isAuthentic ? 'readable' : 'rejected';
  return { name, sizeBytes: Math.max(0, listed.sizeBytes - OVERHEAD_BYTES), storedName, keyId, verdict };
}

export function usageOf(keys: ArchiveKeys, objects: readonly StoredObject[]): KeyUsage {
  const {
    readable = [],
    rejected = [],
    'unknown-key': unknown = [],
  } = Object.groupBy(objects, ({ verdict }) => verdict);
  const firstId = keys.keys[0]?.id ?? PLAIN;
  const outdated = readable.filter(({ keyId }) => keyId !== firstId);
  const copies = namesOf(outdated.length === 0 ? [] : readable.filter(({ keyId }) => keyId === firstId));
  // An archive of nothing but plain objects is no forgery to ignore: the key file lacks its line `plain`.
  const isAllPlain = readable.length === 0 && unknown.length === 0;
  return {
    keys,
    outdated: outdated.map((object) => ({ ...object, hasCopy: copies.has(object.name) })),
    ignoredCount: rejected.length + unknown.length,
    ...sortUnknown(readable, unknown),
    ...(isAllPlain && { lacking: rejected.filter(({ keyId }) => keyId === PLAIN) }),
  };
}

function sortUnknown(
  readable: readonly StoredObject[],
  unknown: readonly StoredObject[],
): Pick<KeyUsage, 'locked' | 'lacking' | 'supporting'> {
  if (unknown.length === 0) return { locked: [], lacking: [], supporting: [] };
  const readableNames = namesOf(readable);
  const locked = unknown.filter(({ name }) => !readableNames.has(name));
  const { forLastWrite, forReadable } = neededObjects(parseListing(readable), parseListing(locked));
  const [lackingNames, supportingNames] = [namesOf(forLastWrite), namesOf(forReadable)];
  return {
    locked,
    lacking: locked.filter(({ name }) => lackingNames.has(name)),
    supporting: locked.filter(({ name }) => supportingNames.has(name)),
  };
}

function namesOf(objects: readonly ListedObject[]): ReadonlySet<string> {
  return new Set(objects.map(({ name }) => name));
}

/** Says what a key file lacks, and how to add it. */
export function describeLack(keyIds: readonly string[], path: string | undefined): string {
  const realIds = [...new Set(keyIds)].filter((id) => id !== PLAIN);
  if (realIds.length === 0) {
    return `has objects that are not encrypted: if you trust those, add the line "${PLAIN}" to ${path}`;
  }
  const remedy =
    path === undefined
      ? "name its file with --archive-key-file, or in a node's option archiveKeyFile"
      : `add it to ${path}`;
  return `needs the key with the id ${realIds.join(', and that with the id ')}: ${remedy}`;
}
