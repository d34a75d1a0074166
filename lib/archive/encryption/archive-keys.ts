/**
 * The keys of an encrypted archive, as a key file lists them:
 *
 *   # A comment
 *   9f86d081…    64 hex digits. The first key encrypts, and all keys decrypt
 *   60303ae2…
 *   plain        objects that are not encrypted may be read
 */
import { hkdfSync } from 'node:crypto';
import { ShiplogError } from '../../base/errors.ts';
import type { Random } from '../../env/random.ts';
import { PLAIN } from '../../protocol/archive-document.ts';

export const KEY_BYTES = 32;
const ID_BYTES = 4;
const KEY_LINE = /^[0-9a-f]{64}$/i;

/** A key's secret is a private field, so that no log or error can print it. */
export class ArchiveKey {
  /** Names the key in objects' names and in messages. It reveals nothing of the secret. */
  readonly id: string;
  readonly #secret: Buffer;

  constructor(hex: string) {
    this.#secret = Buffer.from(hex, 'hex');
    this.id = this.derive('id', ID_BYTES).toString('hex');
  }

  /** Derives independent bytes for one purpose, with HKDF-SHA-256. */
  derive(purpose: 'id' | 'name' | 'object', byteCount: number, salt: Uint8Array = Buffer.alloc(0)): Buffer {
    return Buffer.from(hkdfSync('sha256', this.#secret, salt, `shiplog archive ${purpose}`, byteCount));
  }
}

export interface ArchiveKeys {
  /** The first key encrypts. There is none if the archive is not encrypted. */
  readonly keys: readonly ArchiveKey[];
  readonly readsPlain: boolean;
}

export const NO_KEYS: ArchiveKeys = { keys: [], readsPlain: true };

/** Returns the line of a new key. */
export function newArchiveKey(random: Random): string {
  return random.bytes(KEY_BYTES).toString('hex');
}

/** True if this text has a line with a key, so that it is no path. */
export function looksLikeKey(text: string): boolean {
  return secretsOfKeyFile(text).length > 0;
}

/** Returns the keys and the word `plain`, without comments and blanks. */
export function linesOfKeyFile(text: string): readonly string[] {
  return text.split(/\r\n?|\n/).map((line) => line.replace(/#.*/, '').trim());
}

/** Returns the distinct keys in their order, and passes over malformed lines. */
export function secretsOfKeyFile(text: string): readonly string[] {
  return [...new Set(linesOfKeyFile(text.toLowerCase()).filter((line) => KEY_LINE.test(line)))];
}

/** @throws ShiplogError `archive-key-needed`. Its message quotes nothing from the file. */
export function parseArchiveKeys(path: string, text: string): ArchiveKeys {
  const lines = linesOfKeyFile(text);
  const badIndex = lines.findIndex((line) => line !== '' && line !== PLAIN && !KEY_LINE.test(line));
  const secrets = secretsOfKeyFile(text);
  if (badIndex >= 0 || secrets.length === 0) {
    const finding = badIndex >= 0 ? `line ${badIndex + 1} of ${path} is no key` : `${path} has no key`;
    throw new ShiplogError(
      'archive-key-needed',
      `${finding} for the archive, expected 64 hex digits, as from \`openssl rand -hex 32\``,
    );
  }
  return { keys: secrets.map((secret) => new ArchiveKey(secret)), readsPlain: lines.includes(PLAIN) };
}

/** Returns the ids of the keys, and `plain` if that is allowed. */
export function idsOf({ keys, readsPlain }: ArchiveKeys): readonly string[] {
  return [...keys.map(({ id }) => id), ...(readsPlain ? [PLAIN] : [])];
}
