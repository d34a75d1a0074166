/**
 * Pure functions for handling a client that has closed its side of the connection. TCP does not tell whether
 * the client still reads replies, as `nc` does, or has timed out and is about to send newer values on another
 * connection. The gateway guesses from the timing.
 */
import { COMMANDS } from '../session/command-table.ts';
import { keysOf, mayWriteAnyKey, nameOf } from '../../evaluator/commands/command.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Databases } from '../store/databases.ts';
import type { KeyClaim } from '../transactions/key-queues.ts';

/**
 * A client that closes its side of the connection may still want its replies: `nc` closes right after
 * sending, and keeps reading. If a client instead waits at least this long between sending and closing, the
 * gateway assumes that the client has timed out.
 */
const WAIT_MS_MIN = 50;
/**
 * If a client closes its side of the connection when its current commands have been running this long, the
 * gateway assumes that the client has timed out. Unlike `WAIT_MS_MIN`, this also works for a long pipeline,
 * whose client may still be receiving replies long after it sent its last byte.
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
   * The client's commands that have started, but have no reply yet. The gateway already makes newer writes of
   * the same keys wait for these commands. Only the commands in `waiting` still need that protection.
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
