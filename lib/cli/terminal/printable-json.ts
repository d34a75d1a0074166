import { printable } from '../../env/observe/printable.ts';

/** Formats JSON for output. `JSON.stringify` alone leaves some characters that control a terminal. */
export function printableJson(value: unknown, indent = 0): string {
  // Newlines within strings are escaped already, so those that remain belong to the layout.
  return JSON.stringify(value, null, indent).split('\n').map(printable).join('\n');
}
