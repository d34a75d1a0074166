/**
 * Converts between what the page shows and the fragment of its URL, such as `#key=order/7` or
 * `#prefix=order/`. A browser does not send the fragment to the node.
 */
import { folderOf } from './folders.ts';

export interface Address {
  /** The prefix of the listed keys. */
  readonly prefix: string;
  /** The key whose value is open. */
  readonly key?: string | undefined;
}

export function addressOfKey(key: string): Address {
  return { prefix: folderOf(key), key };
}

export function parseAddress(fragment: string): Address {
  // A plus sign in a link that someone typed is part of the key, not a space.
  const fields = new URLSearchParams(fragment.slice(1).replaceAll('+', '%2B'));
  const key = fields.get('key') || undefined;
  return { prefix: fields.get('prefix') ?? folderOf(key ?? ''), key };
}

export function formatAddress({ prefix, key }: Address): string {
  const fields: string[] = [];
  if (prefix !== folderOf(key ?? '')) fields.push(`prefix=${encode(prefix)}`);
  if (key !== undefined) fields.push(`key=${encode(key)}`);
  return `#${fields.join('&')}`;
}

/** Percent-encodes text, but leaves the delimiters of folders readable. */
function encode(text: string): string {
  return encodeURIComponent(text.toWellFormed()).replaceAll('%2F', '/').replaceAll('%3A', ':');
}
