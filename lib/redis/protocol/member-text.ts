/** Turns the members of a collection into text for people. */
import type { Member, MemberText } from './collection-document.ts';

/** Returns the parts of a member: a field and its value, a name and its score, or an id and its fields. */
export function partsOf(member: Member): readonly MemberText[] {
  return [member].flat().map((part) => (typeof part === 'number' ? String(part) : part));
}

/** Writes bytes that are not UTF-8 as redis-cli does, such as `\xff\x00ok`. Of long ones, it writes the beginning. */
export function readableText(text: MemberText, lengthMax = Infinity): string {
  const whole = typeof text === 'string' ? text : atob(text.base64);
  const shown = whole.length > lengthMax ? whole.slice(0, lengthMax) : whole;
  const ellipsis = shown === whole ? '' : '…';
  return (typeof text === 'string' ? shown : shown.replaceAll(/[^ -[\]-~]/g, escapeByte)) + ellipsis;
}

function escapeByte(byte: string): string {
  return `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`;
}
