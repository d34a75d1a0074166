import type { Writable } from 'node:stream';
import type { WriteStream } from 'node:tty';
import pc from 'picocolors';

export type Colors = ReturnType<typeof pc.createColors>;

/** Only a terminal gets colours, and only if Node.js finds that `NO_COLOR`, `TERM` and the like allow them. */
export function colorsFor(
  stream: Writable & Partial<Pick<WriteStream, 'hasColors'>>,
  variables: object,
): Colors {
  return pc.createColors(stream.hasColors?.(variables) ?? false);
}
