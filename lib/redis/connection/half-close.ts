/**
 * Judges a client that has closed its side of the connection. TCP does not tell whether it still reads, as `nc` does,
 * or has given up and is about to send newer values on another connection. These functions are pure.
 */
import { COMMANDS } from '../session/command-table.ts';
import { keysOf, mayWriteAnyKey, nameOf } from '../../evaluator/commands/command.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { Databases } from '../store/databases.ts';
import type { KeyClaim } from '../transactions/key-queues.ts';

/** `nc` closes its side right after its last byte. A client that closes later than this has waited for a reply. */
const WAIT_MS_MIN = 50;
/** A client whose long pipeline has been making progress has given up only if one command took this long. */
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
  /** These commands are a job by now, which has its own place in the queues of its keys. */
  readonly running: readonly Words[];
  readonly waiting: readonly Words[];
  readonly databaseIndex: number;
}

/** Returns what the connection has to reserve, or undefined if none of its commands writes. */
export function claimOf(
  { running, waiting, databaseIndex }: UnansweredCommands,
  databases: Databases,
): KeyClaim | undefined {
  const writes = [...running, ...waiting].filter(isWrite);
  if (writes.length === 0) return undefined;
  const queueKeys = new Set<string>();
  let index = databaseIndex;
  for (const words of waiting) {
    if (nameOf(words) === 'select') index = selectedIndex(words) ?? index;
    if (!isWrite(words)) continue;
    const { prefix } = databases.get(index).layout;
    for (const key of keysOf(COMMANDS.get(nameOf(words))!, words)) queueKeys.add(prefix + key);
  }
  return {
    queueKeys: [...queueKeys],
    mayWriteAnyKey: writes.some((words) => mayWriteAnyKey(COMMANDS.get(nameOf(words))!, words)),
  };
}

function isWrite(words: Words): boolean {
  return COMMANDS.get(nameOf(words))?.flags.includes('write') === true;
}

function selectedIndex([, text = '']: Words): number | undefined {
  return /^\d+$/.test(text) && Number(text) < GATEWAY_LIMITS.databaseCount ? Number(text) : undefined;
}
