import type { Bytes } from './reply.ts';

/** The name of a command followed by its arguments, or a part of that list, such as the keys. */
export type Argv = readonly Bytes[];

/** Added to each argument's length, so that empty arguments can't exhaust memory. */
export const ARGUMENT_BYTES = 32;

export function sizeOfArgv(argv: Argv): number {
  return argv.reduce((bytes, arg) => bytes + arg.length + ARGUMENT_BYTES, 0);
}
