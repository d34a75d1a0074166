/**
 * Tells the user of a reading command that its node may have old data. By default, a replica refuses such a read
 * itself. This check covers the rest: the level `any`, watches, a primary that has lost its replicas, and nodes that
 * serve old data because of their options.
 */
import { InvalidArgumentError, Option } from 'commander';
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { readableDuration } from '../../base/readable-units.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { TransportError } from '../../env/network/transport.ts';
import { sleep } from '../../env/time/clock.ts';
import { parseReadLevel } from '../../protocol/read-level.ts';
import type { CommandContext } from '../command-context.ts';

/** A connected replica may trail by this much, which is also the default for `/readyz`. */
const LAG_MS_MAX = 5_000;
const MONITOR_INTERVAL_MS = 5_000;

export const FAIL_IF_BEHIND_OPTION = [
  '--fail-if-behind',
  'exit with code 75 at once if the node lags, or is a primary that may have been replaced',
] as const;

export function readOption(): Option {
  return new Option(
    '--read <level>',
    "how old the data may be: current, a duration like 2s, or any (default: the node's readDefault)",
  )
    .argParser(parseLevel)
    .conflicts('allowStale');
}

function parseLevel(text: string): string {
  if (text !== 'step' && parseReadLevel(text) !== undefined) return text;
  throw new InvalidArgumentError('Expected current, any, or a duration like 2s.');
}

export function allowStaleOption(): Option {
  return new Option(
    '--allow-stale',
    'read what the node has, even if it can not reach the primary to make sure that this is current',
  ).conflicts('failIfBehind');
}

export interface LagFlags {
  readonly failIfBehind?: boolean;
  readonly allowStale?: boolean;
  readonly read?: string;
}

/** Returns the read level that the flags ask for, or undefined if they leave it to the node. */
export function readLevelOf({ read, allowStale }: LagFlags): string | undefined {
  return read ?? (allowStale === true ? 'any' : undefined);
}

type StatusSource = Pick<ShiplogClient, 'status'>;

/**
 * Asks a node for its status, and reports its lag. Call this before the read: afterwards, a node that has just
 * caught up would vouch for old data.
 * @throws TransportError if the node does not respond; ShiplogError `bad-config` for an invalid token or CA
 * file; the error of `reportLag`.
 */
export async function checkLag(context: CommandContext, node: StatusSource, flags: LagFlags): Promise<void> {
  let status: StatusDocument;
  try {
    status = await node.status();
  } catch (error) {
    const isUnreachable = error instanceof TransportError || isShiplogError(error, 'bad-config');
    if (isUnreachable || flags.failIfBehind === true) throw error;
    // A proxy may pass on reads but not `/status`. The read itself reports any other cause.
    return;
  }
  reportLag(context, status, flags);
}

/**
 * Checks a node again and again, and rejects when the signal aborts. It reports a lag that two checks in a row
 * have found, because every replica is cut off for a moment during a failover.
 * @throws the error of `reportLag`.
 */
export async function monitorLag(
  context: CommandContext,
  currentNode: () => StatusSource,
  flags: LagFlags,
  signal: AbortSignal,
): Promise<never> {
  let findings = 0;
  for (;;) {
    await sleep(context.environment.clock, MONITOR_INTERVAL_MS, signal);
    // The command itself deals with a node that does not respond.
    const status = await currentNode()
      .status()
      .catch(() => undefined);
    if (status === undefined) continue;
    findings = lagReasonOf(status) === undefined ? 0 : findings + 1;
    if (findings === 2) reportLag(context, status, flags);
  }
}

/**
 * Warns if the status shows that the node may be behind.
 * @throws ShiplogError `not-in-step` instead, with `--fail-if-behind`.
 */
export function reportLag({ terminal }: CommandContext, status: StatusDocument, flags: LagFlags): void {
  const reason = lagReasonOf(status);
  if (reason === undefined) return;
  const message = `${status.name} may be behind: ${reason}; see \`shiplog status\`, or ask another node`;
  if (flags.failIfBehind === true) throw new ShiplogError('not-in-step', message);
  const level = readLevelOf(flags) ?? status.readBound ?? status.readDefault;
  if (status.role !== 'replica' || level === 'any') terminal.warn(message);
}

function lagReasonOf({ role, doubt, mayBeDeposed, upstream }: StatusDocument): string | undefined {
  if (mayBeDeposed ?? doubt === 'alone') return 'it has lost touch with a replica, which may have taken over';
  if (role !== 'replica') return undefined;
  if (upstream === null) return 'it follows no primary';
  const { lagMs, connected, url } = upstream;
  if (lagMs === null) return 'it has not caught up with a primary';
  if (lagMs > LAG_MS_MAX) return `it was last up to date ${readableDuration(lagMs)} ago`;
  return connected ? undefined : `it is not connected to ${url}`;
}
