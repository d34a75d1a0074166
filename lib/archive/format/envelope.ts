/**
 * The two wrappers around the content of an archive's objects (see ../FORMAT.md). Both carry the format's
 * version and a checksum. Binary content is compressed, and documents are plain JSON.
 */
import { createHash } from 'node:crypto';
import { constants, zstdDecompressSync } from 'node:zlib';
import * as v from 'valibot';
import { assert, messageOf } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { validated, WHOLE_NUMBER } from '../../base/schema.ts';
import { damagedObject, newerFormat } from './object-errors.ts';

const FORMAT_VERSION = 1;
const HEADER_BYTES = 16;

/**
 * A writer ends an object when its content reaches this size. Decoding is synchronous, so a larger
 * object would stall the event loop.
 */
export const CONTENT_BYTES_TARGET = 4 * MIB;
/** No object has more content. The limit leaves room for the largest frame or row after a full object. */
export const CONTENT_BYTES_MAX = 48 * MIB;

/** The first eight bytes of a log object and of a snapshot's part. */
export type Magic = 'SHIPLOGL' | 'SHIPLOGP';

export function packBinary(magic: Magic, content: Buffer, compressed: Buffer): Buffer {
  assert(content.length <= CONTENT_BYTES_MAX, `an object with ${content.length} bytes of content`);
  const header = Buffer.alloc(HEADER_BYTES);
  header.write(magic, 'latin1');
  header.writeUInt32LE(FORMAT_VERSION, 8);
  header.writeUInt32LE(content.length, 12);
  return Buffer.concat([header, compressed]);
}

/** @throws ShiplogError `archive-damaged`. */
export function unpackBinary(magic: Magic, name: string, body: Buffer): Buffer {
  if (body.length < HEADER_BYTES || body.toString('latin1', 0, 8) !== magic) {
    throw damagedObject(name, `it does not begin with a ${magic} header`);
  }
  checkVersion(name, body.readUInt32LE(8));
  const contentBytes = body.readUInt32LE(12);
  if (contentBytes > CONTENT_BYTES_MAX) throw damagedObject(name, `it announces ${contentBytes} bytes`);
  let content: Buffer;
  try {
    // One chunk takes the whole content, so that nothing has to be copied together.
    const chunkSize = contentBytes + constants.Z_MIN_CHUNK;
    content = zstdDecompressSync(body.subarray(HEADER_BYTES), { chunkSize, maxOutputLength: chunkSize });
  } catch (error) {
    throw damagedObject(name, `it can't be decompressed (${messageOf(error)})`, error);
  }
  if (content.length !== contentBytes) {
    throw damagedObject(name, `it holds ${content.length} bytes, expected ${contentBytes}`);
  }
  return content;
}

export function packDocument(document: object): Buffer {
  const line = `${JSON.stringify({ format: FORMAT_VERSION, ...document })}\n`;
  return Buffer.from(line + checksumLine(Buffer.from(line)));
}

const VERSIONED = v.object({ format: WHOLE_NUMBER });

/** @throws ShiplogError `archive-damaged`. */
export function unpackDocument<Document>(
  schema: v.GenericSchema<unknown, Document>,
  name: string,
  body: Buffer,
): Document {
  const line = body.subarray(0, body.indexOf('\n') + 1);
  if (body.toString('utf8', line.length) !== checksumLine(line)) {
    throw damagedObject(name, 'its checksum does not match');
  }
  let json: unknown;
  try {
    json = JSON.parse(line.toString());
  } catch (error) {
    throw damagedObject(name, 'it is not JSON', error);
  }
  checkVersion(name, validated(VERSIONED, json)?.format ?? 0);
  const document = validated(schema, json);
  if (document === undefined) throw damagedObject(name, 'a field is missing or invalid');
  return document;
}

export function sha256Of(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex');
}

function checksumLine(line: Buffer): string {
  return `{"sha256":"${sha256Of(line)}"}\n`;
}

function checkVersion(name: string, version: number): void {
  if (version > FORMAT_VERSION) throw newerFormat(name, version, FORMAT_VERSION);
  if (version < 1) throw damagedObject(name, 'it has no format version');
}
