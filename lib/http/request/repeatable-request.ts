/**
 * `Idempotency-Key`: the client may send the request again, and it is carried out once. What tells it from another request under the same
 * key is all that decides on what is written; how durable that has to be may change from one attempt to the next.
 */
import { createHash, hash } from 'node:crypto';
import { ShiplogError } from '../../base/errors.ts';
import type { RepeatableRequest } from '../../base/first-answer.ts';
import type { DataRequest } from '../data/data-request.ts';
import type { RequestHead } from './request-head.ts';

export const IDEMPOTENCY_HEADER = 'idempotency-key';
export const IDEMPOTENCY_KEY_LENGTH_MAX = 255;
const KEY = /^[\x21-\x7e]{1,255}$/;
/** Hex digits. */
const ID_LENGTH = 32;
const FINGERPRINT_LENGTH = 16;

/** @throws ShiplogError `bad-request`. */
export function checkIdempotencyKey({ idempotencyKey: key }: RequestHead): void {
  if (key !== undefined && !KEY.test(key)) throw new ShiplogError('bad-request', `Idempotency-Key has ${key.length} characters or one that is no visible ASCII, expected 1 to 255 of these`);
}

/** Undefined where it does not have such a key. @param content what it wants to be written, and where. */
export function repeatableRequest({ head, idempotencyKey }: DataRequest, content: string | Buffer): RepeatableRequest | undefined {
  if (idempotencyKey === undefined) return undefined;
  const terms = `["${head.method}",${head.terms}]`;
  const fingerprint = typeof content === 'string' ? hash('sha256', terms + content) : createHash('sha256').update(terms).update(content).digest('hex');
  return { requestId: hash('sha256', idempotencyKey).slice(0, ID_LENGTH), fingerprint: fingerprint.slice(0, FINGERPRINT_LENGTH) };
}
