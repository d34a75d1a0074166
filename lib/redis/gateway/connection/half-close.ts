/**
 * Pure functions for handling a client that has closed its side of the connection. That can mean two things:
 * - The client has finished sending, and still reads the replies, as `nc` does.
 * - The client has timed out. It may reconnect and write newer values, which its old commands must not
 *   overwrite.
 *
 * Both are the same in TCP, so the gateway guesses from the timing.
 */
import { COMMANDS } from '../session/command-table.ts';
import { keysOf, mayWriteAnyKey, nameOf } from '../../evaluator/commands/command.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Databases } from '../store/databases.ts';
import type { KeyClaim } from '../transactions/key-queues.ts';

/**
 * Tells apart two kinds of client that close their side of the connection before they have their replies. One
 * that closes within this time after sending, as `nc` does, probably still reads the replies. One that waits
 * longer for its running command and then closes has probably timed out.
 */
const WAIT_MS_MIN = 50;
/**
 * A client that closes its side of the connection may have timed out, or may still be reading replies. The
 * gateway assumes a timeout if the client's current commands have been running for at least this long. The
 * time counts from their start, not from their arrival, because even a healthy pipeline can take long to
 * reach its last commands.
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
  /**
   * The client's commands that have started, but have no reply yet. `claimOf` leaves their keys out of its
   * result, because the transaction queue already makes newer writes to those keys wait.
   */
  readonly running: readonly Argv[];
  readonly waiting: readonly Argv[];
  readonly databaseIndex: number;
}

/**
 * Returns the keys that a client's queued commands will still write after the client has closed its side of
 * the connection. Newer writes of these keys must wait, or the older commands could overwrite them. Returns
 * undefined if none of the client's unanswered commands is a write.
 */
export function claimOf(
  { running, waiting, databaseIndex }: UnansweredCommands,
  databases: Databases,
): KeyClaim | undefined {
  const writes = [...running, ...waiting].filter(isWrite);
  if (writes.length === 0) return undefined;
  const queueKeys = new Set<string>();
  let index = databaseIndex;
  for (const argv of waiting) {
    if (nameOf(argv) === 'select') index = selectedIndex(argv) ?? index;
    if (!isWrite(argv)) continue;
    const { prefix } = databases.get(index).layout;
    for (const key of keysOf(COMMANDS.get(nameOf(argv))!, argv)) queueKeys.add(prefix + key);
  }
  return {
    queueKeys: [...queueKeys],
    mayWriteAnyKey: writes.some((argv) => mayWriteAnyKey(COMMANDS.get(nameOf(argv))!, argv)),
  };
}

function isWrite(argv: Argv): boolean {
  return COMMANDS.get(nameOf(argv))?.flags.includes('write') === true;
}

function selectedIndex([, text = '']: Argv): number | undefined {
  return /^\d+$/.test(text) && Number(text) < GATEWAY_LIMITS.databaseCount ? Number(text) : undefined;
}
