/**
 * Refuses a command by the number of its keys or channels, before any work for each of them. The queues and the
 * evaluator enforce the exact limits for keys, but would take seconds to get there with a million.
 */
import { LIMITS } from '../../../base/limits.ts';
import { keysOf } from '../../evaluator/commands/command.ts';
import { dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { ReplyError } from '../../evaluator/resp/reply.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';
import type { Transaction } from '../../evaluator/run/evaluate.ts';
import { limitWarning } from '../../evaluator/run/limit-warning.ts';
import { tooManyBlockedKeys } from '../blocking/waiting-room.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { SubscriptionKind } from '../messages/subscriber.ts';

/** The limit of a batch applies separately to the keys that a transaction reads, deletes and stores. */
const NAMED_KEYS_MAX = 3 * LIMITS.batchOperationsMax;

/** @throws SplitAndRetry if the transaction names so many keys that it can't succeed. */
export function checkNamedKeys(
  { commands, isDivisible }: Transaction,
  warn: (message: string) => void,
): void {
  let argumentCount = 0;
  for (const argv of commands) argumentCount += argv.length;
  if (argumentCount <= NAMED_KEYS_MAX) return;
  const keysIn = (some: readonly Argv[]): Iterable<string> =>
    some.values().flatMap((argv) => keysOf(dataCommandOf(argv), argv));
  const { bulkKeysMax } = GATEWAY_LIMITS;
  let [namedMax, keysMax]: [number, number] = [NAMED_KEYS_MAX, LIMITS.batchOperationsMax];
  if (!hasMoreDistinct(keysIn(commands.filter(mayStoreEachKey)), namedMax)) {
    if (argumentCount <= bulkKeysMax || !hasMoreDistinct(keysIn(commands), bulkKeysMax)) return;
    [namedMax, keysMax] = [bulkKeysMax, bulkKeysMax];
  }
  const message = `ERR nothing was written: got more than ${namedMax} keys at once, expected at most ${keysMax}`;
  const warning = isDivisible ? undefined : limitWarning(commands, message);
  if (warning !== undefined) warn(warning);
  throw new SplitAndRetry(message);
}

/** @throws ReplyError if a command that blocks on these keys would exceed the gateway's limit by itself. */
export function checkBlockedKeys(keys: Argv): void {
  const { blockedKeysMax } = GATEWAY_LIMITS;
  if (keys.length > blockedKeysMax && hasMoreDistinct(keys, blockedKeysMax)) throw tooManyBlockedKeys();
}

/** @throws ReplyError if one command names too many channels or patterns. */
export function checkChannelNames(kind: SubscriptionKind, names: Argv): void {
  const [countMax, noun] =
    kind === 'pattern'
      ? [GATEWAY_LIMITS.commandPatternsMax, 'patterns']
      : [GATEWAY_LIMITS.commandChannelsMax, 'channels'];
  if (names.length <= countMax) return;
  throw new ReplyError(
    `ERR got ${names.length} ${noun} at once, expected at most ${countMax}: send several commands`,
  );
}

function mayStoreEachKey(argv: Argv): boolean {
  const { flags, storesOneKeyAtMost = false } = dataCommandOf(argv);
  return flags.includes('script_runner') || (flags.includes('write') && !storesOneKeyAtMost);
}

function hasMoreDistinct(names: Iterable<string>, countMax: number): boolean {
  const distinct = new Set<string>();
  for (const name of names) if (distinct.add(name).size > countMax) return true;
  return false;
}
