/** Describes whose request it is, and which keys the request may read or write. */
import type { AccessToken } from '../../protocol/access-token.ts';
import { ShiplogError } from '../../base/errors.ts';
import { type KeyRange, boundsOf } from '../../protocol/key-range.ts';
import { type ByteRange, textOf } from '../../protocol/operation-codec.ts';
import { quoted } from '../request/query.ts';
import type { TokenUse } from './token-use.ts';

export class Grant {
  /** The grant of a request that needs no token. */
  static readonly ANONYMOUS = new Grant({});

  readonly name: string | undefined;
  /** Stands for the token in traffic figures: its name, or else its scope. It is null without a token. */
  readonly label: string | null;
  /** The token's name if it has a quota, and otherwise undefined. */
  readonly quotaName: string | undefined;
  /** The prefixes that the token is limited to, or undefined if it may use all keys. */
  readonly prefixes: readonly string[] | undefined;
  /**
   * Precedes the ids that a client chooses (idempotency keys, ids of imports), so that they can't collide
   * with those of another token. It does not depend on the secret, so a retry is still recognized after a
   * rotation. It ends in a line break, which no id contains. Stored ids include it, so its form must never
   * change.
   */
  readonly namespace: string;
  /** This is undefined without a token. */
  readonly use: TokenUse | undefined;
  readonly #encodedPrefixes: readonly Buffer[];

  constructor({ name, prefixes, quotaBytes, scope }: Partial<Omit<AccessToken, 'secret'>>, use?: TokenUse) {
    this.use = use;
    this.label = name ?? scope ?? null;
    this.name = name;
    this.quotaName = quotaBytes === undefined ? undefined : name;
    this.prefixes = prefixes;
    const owner = name ?? (prefixes && JSON.stringify(prefixes.toSorted()));
    this.namespace = owner === undefined ? '' : `${owner}\n`;
    this.#encodedPrefixes = (prefixes ?? []).map((prefix) => Buffer.from(prefix));
  }

  get isLimited(): boolean {
    return this.prefixes !== undefined;
  }

  covers(key: string): boolean {
    return this.#hasText(key);
  }

  /** @throws ShiplogError `prefix-required` unless the key begins with one of the prefixes. */
  checkKey(key: string | ByteRange): void {
    if (typeof key === 'string' ? this.#hasText(key) : this.#hasBytes(key)) return;
    throw this.refusal(`it does not cover the key ${quoted(typeof key === 'string' ? key : textOf(key))}`);
  }

  /** @throws ShiplogError `prefix-required` unless the whole range lies within one of the prefixes. */
  checkRange(range: KeyRange): void {
    if (this.#hasText(range.prefix ?? '')) return;
    const { low, high } = boundsOf(range);
    if (this.#encodedPrefixes.some((prefix) => liesWithin(low, high, prefix))) return;
    throw this.refusal('ask for a prefix or a range within one of them');
  }

  /** Returns whether this grant allows every key that `other` allows. */
  includes(other: Grant): boolean {
    return (other.prefixes ?? ['']).every((prefix) => this.#hasText(prefix));
  }

  /** Returns the error for a request that goes beyond the prefixes. */
  refusal(reason: string): ShiplogError {
    const { prefixes = [] } = this;
    const listed = prefixes.map((prefix) => JSON.stringify(prefix)).join(' or ');
    return new ShiplogError(
      'prefix-required',
      `the access token is limited to keys that begin with ${listed}; ${reason}`,
      { extra: { prefixes } },
    );
  }

  #hasText(text: string): boolean {
    return this.prefixes === undefined || this.prefixes.some((prefix) => text.startsWith(prefix));
  }

  /** GET and SET call this for each request, so it allocates nothing. */
  #hasBytes(key: ByteRange): boolean {
    if (this.prefixes === undefined) return true;
    for (const prefix of this.#encodedPrefixes) if (startsWith(key, prefix)) return true;
    return false;
  }
}

function startsWith({ bytes, start, end }: ByteRange, prefix: Buffer): boolean {
  if (end - start < prefix.length) return false;
  for (let at = 0; at < prefix.length; at += 1) if (bytes[start + at] !== prefix[at]) return false;
  return true;
}

/** Returns whether all keys from `low` up to, but not including, `high` begin with `prefix`. */
function liesWithin(low: Uint8Array, high: Uint8Array, prefix: Buffer): boolean {
  // The keys with the prefix `a/` end before `a0`. UTF-8 has no byte 0xff, so the last byte can't overflow.
  const end = Buffer.from([...prefix.subarray(0, -1), prefix.at(-1)! + 1]);
  return prefix.equals(low.subarray(0, prefix.length)) && Buffer.compare(high, end) <= 0;
}
