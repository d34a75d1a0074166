/** What an import has to tell the user about one key of Redis. */
import { isUtf8 } from 'node:buffer';
import type { ImportNotices } from '../../tools/import/import-choices.ts';
import type { Bytes } from '../evaluator/resp/reply.ts';

export interface KeyNotice {
  readonly name: Bytes;
  readonly text: string;
  readonly hints?: readonly string[];
  readonly isLeftOut?: boolean;
  /** True if the copy lacks data that Redis has, and not just because another client wrote during the read. */
  readonly isLoss?: boolean;
}

const SHOWN_KEY_BYTES_MAX = 80;

export function addKeyNotice(notices: ImportNotices, notice: KeyNotice): void {
  const { name, text, hints = [], isLeftOut, isLoss } = notice;
  if (isLoss === true) notices.hasLoss = true;
  if (isLeftOut === true) notices.addLeftOut(text, shownKey(name));
  // An incomplete key looks like any other in the cluster, so each one is named.
  else notices.add(text, shownKey(name), isLoss === true ? Infinity : undefined);
  for (const hint of hints) notices.addHint(hint);
}

/** Quotes the start of a key. A key that is not text gets `\xNN` escapes, as in redis-cli. */
export function shownKey(name: Bytes): string {
  const start = name.slice(0, SHOWN_KEY_BYTES_MAX);
  const text = isUtf8(Buffer.from(name, 'latin1'))
    ? Buffer.from(start, 'latin1').toString()
    : start.replaceAll(/[^ -~]/g, hexEscaped);
  return `"${text}${start.length < name.length ? '…' : ''}"`;
}

function hexEscaped(character: string): string {
  return `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
}
