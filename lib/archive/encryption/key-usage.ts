/** Sorts the listed objects of one cluster by the keys that they need. */
import { PLAIN } from '../../protocol/archive-document.ts';
import type { ListedObject } from '../listed-object.ts';
import type { ArchiveKeys } from './archive-keys.ts';
import { OVERHEAD_BYTES, parseSignedName, signedName } from './encrypted-object.ts';

/** An object as its readers see it, and as the store holds it. */
export interface StoredObject extends ListedObject {
  readonly storedName: string;
  /** This is `plain` if the object is not encrypted. */
  readonly keyId: string;
  /** A `rejected` object has a forged name, or is plain although that is not allowed. */
  readonly verdict: 'readable' | 'unknown-key' | 'rejected';
}

export interface KeyUsage {
  readonly keys: ArchiveKeys;
  /** The readable objects that the first key has not encrypted. */
  readonly outdated: readonly StoredObject[];
  readonly rejectedCount: number;
  /** The objects that need another key file. While there are any, nothing may be read, stored or deleted. */
  readonly lacking: readonly StoredObject[];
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
  // An archive of nothing but plain objects is no forgery to ignore: the key file lacks its line `plain`.
  const isAllPlain = readable.length === 0 && unknown.length === 0;
  return {
    keys,
    outdated: readable.filter(({ keyId }) => keyId !== (keys.keys[0]?.id ?? PLAIN)),
    rejectedCount: rejected.length,
    lacking: isAllPlain ? rejected.filter(({ keyId }) => keyId === PLAIN) : unknown,
  };
}

/** Says what a key file lacks, and how to add it. */
export function describeLack(keyIds: readonly string[], path: string | undefined): string {
  const realIds = keyIds.filter((id) => id !== PLAIN);
  if (realIds.length === 0) {
    return `has objects that are not encrypted: if you trust those, add the line "${PLAIN}" to ${path}`;
  }
  const remedy =
    path === undefined
      ? "name its file with --archive-key-file, or in a node's option archiveKeyFile"
      : `add it to ${path}`;
  return `needs the key with the id ${realIds.join(', and that with the id ')}: ${remedy}`;
}
