/**
 * A client that closes its side of the connection has done one of two things:
 * - It has finished sending, and still reads the replies, as `nc` does.
 * - It has timed out. It may reconnect and write newer values, which its old commands must not overwrite.
 *
 * Both look the same in TCP, so the gateway guesses from the timing.
 */
import { COMMANDS } from '../session/command-table.ts';
import { keysOf, mayWriteAnyKey, nameOf } from '../../evaluator/commands/command.ts';
import { keysAcrossDatabases } from '../../evaluator/commands/select.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Databases } from '../store/databases.ts';
import type { KeyClaim } from '../transactions/key-queues.ts';

/** A client that has waited this long for its last command before closing has probably timed out. */
const WAIT_MS_MIN = 50;
/**
 * A client has also timed out if its current commands have run for this long. The time counts from their
 * start, not their arrival, because even a healthy pipeline can take long to reach them.
 */
const STALL_MS_MIN = 400;

export interface CloseTimes {
  readonly lastInputMs: number;
  /** When the commands that are running started. */
  readonly startedMs: number;
  readonly closedMs: number;
}

export function hasGivenUp({ lastInputMs, startedMs, closedMs }: CloseTimes): boolean {
  if (closedMs - startedMs >= STALL_MS_MIN) return true;
  return startedMs - lastInputMs < WAIT_MS_MIN && closedMs - lastInputMs >= WAIT_MS_MIN;
}

export interface UnansweredCommands {
  /** The transaction queue already holds these commands' keys, so `claimOf` leaves them out. */
  readonly running: readonly Argv[];
  readonly waiting: readonly Argv[];
  readonly databaseIndex: number;
}

/** Returns the keys that the waiting commands will write, or undefined if no unanswered command writes. */
export function claimOf(
  { running, waiting, databaseIndex }: UnansweredCommands,
  databases: Databases,
): KeyClaim | undefined {
  const writes = [...running, ...waiting].filter(isWrite);
  if (writes.length === 0) return undefined;
  const { layout } = databases.get(databaseIndex);
  const keys = keysAcrossDatabases(waiting, databaseIndex, (argv) =>
    isWrite(argv) ? keysOf(COMMANDS.get(nameOf(argv))!, argv) : [],
  );
  return {
    queueKeys: [...new Set(keys.map((key) => layout.prefixedKey(key)))],
    mayWriteAnyKey: writes.some((argv) => mayWriteAnyKey(COMMANDS.get(nameOf(argv))!, argv)),
  };
}

function isWrite(argv: Argv): boolean {
  return COMMANDS.get(nameOf(argv))?.flags.includes('write') === true;
}
