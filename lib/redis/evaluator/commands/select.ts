/** SELECT inside a transaction or a script, and its effect on the keys that later commands name. */
import { COMMAND_LIMITS } from '../limits.ts';
import type { Argv } from '../resp/argv.ts';
import { type Bytes, OK, ReplyError } from '../resp/reply.ts';
import { keyOfDatabase } from '../stored/qualified-key.ts';
import { type DataCommand, NO_KEYS, nameOf, parseInteger } from './command.ts';

export class DatabaseOutOfRange extends ReplyError {
  constructor() {
    super('ERR DB index is out of range');
  }
}

export const SELECT: DataCommand = {
  arity: 2,
  flags: [],
  keys: NO_KEYS,
  run: (view, [text]) => {
    view.select(parseDatabaseIndex(text));
    return OK;
  },
};

export function parseDatabaseIndex(text: Bytes): number {
  const index = parseInteger(text);
  if (BigInt.asIntN(32, index) !== index) {
    throw new ReplyError('ERR value is out of range, value must between -2147483648 and 2147483647');
  }
  if (index < 0 || index >= COMMAND_LIMITS.databaseCount) throw new DatabaseOutOfRange();
  return Number(index);
}

/** Returns the database that is selected after a command, given the one before it. */
export function databaseAfter(index: number, argv: Argv): number {
  if (argv.length !== 2 || nameOf(argv) !== 'select') return index;
  try {
    return parseDatabaseIndex(argv[1]!);
  } catch (error) {
    if (error instanceof ReplyError) return index;
    throw error;
  }
}

/**
 * Collects the keys of commands that start in database `home`. Those of other databases are qualified.
 * @param namesOf returns the wanted keys of one command.
 */
export function keysAcrossDatabases(
  commands: readonly Argv[],
  home: number,
  namesOf: (argv: Argv, position: number) => Argv,
): Bytes[] {
  const keys: Bytes[] = [];
  let index = home;
  for (const [position, argv] of commands.entries()) {
    const names = namesOf(argv, position);
    if (names.length === 0) index = databaseAfter(index, argv);
    for (const name of names) keys.push(keyOfDatabase(index, name, home));
  }
  return keys;
}
