import { ArchiveKey } from '../../../lib/archive/encryption/archive-keys.ts';
import { EncryptingStore } from '../../../lib/archive/encryption/encrypting-store.ts';
import { KeyFile } from '../../../lib/archive/encryption/key-file.ts';
import type { ObjectStore } from '../../../lib/archive/object-store.ts';
import { RealRandom } from '../../../lib/env/real-environment.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';

export const [FIRST, SECOND, WRONG] = ['1', '2', 'f'].map((digit) => digit.repeat(64)) as [
  string,
  string,
  string,
];

export const idOf = (key: string): string => new ArchiveKey(key).id;

/** Opens a store with a key file of these lines, or with none. */
export function withKeys(store: ObjectStore, ...lines: readonly string[]): ObjectStore {
  const clock = new RealClock();
  const file = { path: 'archive-keys', read: () => Promise.resolve(lines.join('\n')) };
  const keyFile = lines.length === 0 ? undefined : new KeyFile(file, clock);
  return new EncryptingStore(store, keyFile, { clock, random: new RealRandom() });
}
