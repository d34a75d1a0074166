/**
 * Encrypts an object, and signs its name (see ../FORMAT.md).
 *
 * The name carries the key's id and a MAC. So a listing alone shows which keys an archive needs, and which names are
 * forged. That also covers marks and clock corrections, which say everything by their names.
 */
import { type Cipheriv, createCipheriv, createDecipheriv, createHmac } from 'node:crypto';
import { KIB } from '../../base/limits.ts';
import type { Random } from '../../env/random.ts';
import { damagedObject, newerFormat } from '../format/object-errors.ts';
import { type ArchiveKey, KEY_BYTES } from './archive-keys.ts';

const MAGIC = 'SHIPLOGE';
const FORMAT_VERSION = 1;
const SALT_OFFSET = 12;
const HEADER_BYTES = SALT_OFFSET + 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** A cipher allocates its output. Small pieces reuse memory, whereas fresh pages would cost more than the cipher. */
const PIECE_BYTES = 64 * KIB;
const MAC_DIGITS = 32;
const SIGNED_NAME = /^(?<name>.+)\.key-(?<keyId>[0-9a-f]{8})-[0-9a-f]{32}$/;

/** An encrypted object is this much larger than its content. */
export const OVERHEAD_BYTES = HEADER_BYTES + TAG_BYTES;

/** A listing checks each of its names, and deriving a key takes longer than the MAC. */
const nameKeys = new WeakMap<ArchiveKey, Buffer>();

/** Returns the name under which an object is stored with this key. */
export function signedName(key: ArchiveKey, name: string): string {
  if (!nameKeys.has(key)) nameKeys.set(key, key.derive('name', KEY_BYTES));
  const mac = createHmac('sha256', nameKeys.get(key)!).update(name).digest('hex');
  return `${name}.key-${key.id}-${mac.slice(0, MAC_DIGITS)}`;
}

/** Returns what a stored name claims, or undefined if it is not signed. */
export function parseSignedName(
  storedName: string,
): { readonly name: string; readonly keyId: string } | undefined {
  return SIGNED_NAME.exec(storedName)?.groups as { name: string; keyId: string } | undefined;
}

export function encryptObject(key: ArchiveKey, name: string, content: Uint8Array, random: Random): Buffer {
  const body = Buffer.allocUnsafe(content.length + OVERHEAD_BYTES);
  const header = body.subarray(0, HEADER_BYTES);
  header.write(MAGIC, 'latin1');
  header.writeUInt32LE(FORMAT_VERSION, MAGIC.length);
  random.bytes(HEADER_BYTES - SALT_OFFSET).copy(header, SALT_OFFSET);
  const cipher = createCipheriv('aes-256-gcm', ...keyAndNonceOf(key, header));
  cipher.setAAD(Buffer.concat([header, Buffer.from(name)]));
  transform(cipher, content, body.subarray(HEADER_BYTES));
  cipher.final();
  cipher.getAuthTag().copy(body, body.length - TAG_BYTES);
  return body;
}

/**
 * Decrypts `body` in place, and returns its content.
 * @throws ShiplogError `archive-damaged` unless it was encrypted with this key for this name.
 */
export function decryptObject(key: ArchiveKey, name: string, body: Buffer): Buffer {
  if (body.length < OVERHEAD_BYTES || body.toString('latin1', 0, MAGIC.length) !== MAGIC) {
    throw damagedObject(name, 'it is not encrypted');
  }
  const version = body.readUInt32LE(MAGIC.length);
  if (version > FORMAT_VERSION) throw newerFormat(name, version, FORMAT_VERSION);
  const header = body.subarray(0, HEADER_BYTES);
  const decipher = createDecipheriv('aes-256-gcm', ...keyAndNonceOf(key, header), {
    authTagLength: TAG_BYTES,
  });
  decipher.setAAD(Buffer.concat([header, Buffer.from(name)]));
  decipher.setAuthTag(body.subarray(-TAG_BYTES));
  const content = body.subarray(HEADER_BYTES, -TAG_BYTES);
  transform(decipher, content, content);
  try {
    decipher.final();
  } catch (cause) {
    throw damagedObject(name, 'it fails its authentication, so it was changed or is another object', cause);
  }
  return content;
}

function transform(cipher: Pick<Cipheriv, 'update'>, input: Uint8Array, output: Buffer): void {
  for (let start = 0; start < input.length; start += PIECE_BYTES) {
    cipher.update(input.subarray(start, start + PIECE_BYTES)).copy(output, start);
  }
}

/** Each object has a key of its own, so no nonce repeats under one key. */
function keyAndNonceOf(key: ArchiveKey, header: Buffer): [Buffer, Buffer] {
  const derived = key.derive('object', KEY_BYTES + NONCE_BYTES, header.subarray(SALT_OFFSET));
  return [derived.subarray(0, KEY_BYTES), derived.subarray(KEY_BYTES)];
}
