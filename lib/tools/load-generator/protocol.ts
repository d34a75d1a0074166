/** Defines what the load generator needs from a protocol: request templates and a response parser. */

export type RequestKind = 'get' | 'set' | 'del';

/** All benchmark keys have this prefix, which separates them from application data. */
export const KEY_PREFIX = 'bench:';
const KEY_DIGITS = 8;
export const KEY_COUNT_MAX = 10 ** KEY_DIGITS;

/**
 * Returns the key with the given index. All keys have the same length, so `setKey` can overwrite the digits
 * in a prebuilt request.
 */
export function keyAt(index: number): string {
  return `${KEY_PREFIX}${String(index).padStart(KEY_DIGITS, '0')}`;
}

/** A prebuilt request in which only the key has to be filled in. */
export interface RequestTemplate {
  /** The encoded request for the key with index 0. */
  readonly bytes: Buffer;
  /** The offset of the key's digits in `bytes`. */
  readonly digitsAt: number;
  /**
   * A large request body, which is sent separately after `bytes`. All requests share this buffer, so the body
   * is never copied.
   */
  readonly tail?: Buffer;
}

export interface AnswerParser {
  /**
   * Parses more bytes and calls `OnAnswer` for each complete response.
   * @throws Error if the bytes are not a valid response.
   */
  push(bytes: Buffer): void;
}

/** 200 means success, 404 a missing key, and any other status an error. */
export type OnAnswer = (status: number) => void;

export interface Protocol {
  template(kind: RequestKind): RequestTemplate;
  parser(onAnswer: OnAnswer): AnswerParser;
}

/**
 * @param text The request without its body. It must contain `keyAt(0)`.
 * @param tail The request's body.
 */
export function templateOf(text: string, tail: Buffer): RequestTemplate {
  const head = Buffer.from(text, 'latin1');
  const digitsAt = text.indexOf(keyAt(0)) + KEY_PREFIX.length;
  if (tail.length === 0) return { bytes: head, digitsAt };
  return tail.length <= COPIED_BYTES_MAX
    ? { bytes: Buffer.concat([head, tail]), digitsAt }
    : { bytes: head, digitsAt, tail };
}

/**
 * A value up to this size is copied into the request, because writing one buffer is cheaper than writing two.
 */
const COPIED_BYTES_MAX = 16 * 1024;
const DIGIT_ZERO = 0x30;

/** Overwrites the key's digits in a prebuilt request. */
export function setKey(request: Buffer, digitsAt: number, index: number): void {
  let rest = index;
  for (let at = digitsAt + KEY_DIGITS - 1; at >= digitsAt; at -= 1) {
    request[at] = DIGIT_ZERO + (rest % 10);
    rest = Math.floor(rest / 10);
  }
}
