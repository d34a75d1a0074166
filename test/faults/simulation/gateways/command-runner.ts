/** The part of a gateway that runs commands, in a simulated world. It has no connections, scripts or near cache. */
import type { GatewayClient } from '../../../../lib/redis/client/gateway-client.ts';
import { Caller } from '../../../../lib/redis/gateway/caller.ts';
import { ExpectedDeclines } from '../../../../lib/redis/gateway/transactions/expected-declines.ts';
import { SizeWatch } from '../../../../lib/redis/gateway/transactions/size-watch.ts';
import { GATEWAY_LIMITS } from '../../../../lib/redis/gateway/limits.ts';
import { COMMAND_LIMITS } from '../../../../lib/redis/evaluator/limits.ts';
import { ScriptCache } from '../../../../lib/redis/evaluator/lua/script-cache.ts';
import { ScriptThread } from '../../../../lib/redis/evaluator/run/script-thread.ts';
import { GatewayStats } from '../../../../lib/redis/gateway/observe/gateway-stats.ts';
import { type Reply, ReplyError, isNil, stringsOf } from '../../../../lib/redis/evaluator/resp/reply.ts';
import { Cluster } from '../../../../lib/redis/gateway/store/cluster.ts';
import { KeyLayout } from '../../../../lib/redis/evaluator/stored/key-layout.ts';
import { Database } from '../../../../lib/redis/gateway/store/database.ts';
import { KeyScans } from '../../../../lib/redis/gateway/store/key-scans.ts';
import { PageCache } from '../../../../lib/redis/gateway/store/page-cache.ts';
import { ScanCursors } from '../../../../lib/redis/gateway/store/scan-cursors.ts';
import { CommandClock } from '../../../../lib/redis/evaluator/run/command-clock.ts';
import { TransactionQueue } from '../../../../lib/redis/gateway/transactions/transaction-queue.ts';
import { WholeReads } from '../../../../lib/redis/gateway/transactions/whole-reads.ts';
import type { Argv } from '../../../../lib/redis/evaluator/resp/argv.ts';
import type { TransactionResult } from '../../../../lib/redis/evaluator/run/evaluate.ts';
import { isProgramError } from '../simulated-machine.ts';
import type { World } from '../world.ts';
import { GatewayLink } from './gateway-link.ts';

const TIMEOUT_MS = 3_000;

export class CommandRunner implements Disposable {
  readonly name: string;
  readonly #world: World;
  readonly #closing = new AbortController();
  readonly #queue: TransactionQueue;
  readonly #database: Database;

  constructor(world: World, name: string, prefix: string) {
    this.name = name;
    this.#world = world;
    const { clock } = world;
    const warn = (): void => {};
    const stats = new GatewayStats();
    const link = new GatewayLink(world, name);
    const closed = this.#closing.signal;
    const breakerDependencies = { clock, log: { warn, info: warn }, stats, timeoutMs: TIMEOUT_MS, closed };
    const cluster = new Cluster(link as unknown as GatewayClient, undefined, prefix, breakerDependencies);
    const isOpen = cluster.primaryRoute.isOpen.bind(cluster.primaryRoute);
    cluster.primaryRoute.isOpen = async () => link.drawsPrimary() && isOpen();
    // No command here runs a script, so this thread never starts.
    const thread = new ScriptThread(clock, GATEWAY_LIMITS.script);
    const scripts = new ScriptCache();
    this.#database = new Database(cluster, new KeyLayout(prefix), 0);
    this.#queue = new TransactionQueue({
      clock,
      random: world.countRandom.fork(),
      stats,
      warn,
      cluster,
      leafBytes: COMMAND_LIMITS.leafBytes,
      scans: new KeyScans(new ScanCursors(prefix, { cluster, clock, warn })),
      pageCache: new PageCache(() => 0),
      sizeWatch: new SizeWatch(undefined, stats, warn),
      scripts,
      expectedDeclines: new ExpectedDeclines(scripts),
      scriptThread: thread,
      longScriptThread: thread,
      wholeReads: new WholeReads(clock, thread, () => true),
      commandClock: new CommandClock(clock),
    });
  }

  /** Runs the commands as one transaction. Resolves with undefined if that fails, or if its outcome is unknown. */
  async execute(commands: readonly Argv[]): Promise<TransactionResult> {
    const world = this.#world;
    const caller = new Caller(world.clock, TIMEOUT_MS, () => {});
    caller.noteProgress();
    try {
      return (await this.#queue.execute({ commands }, caller, this.#database))?.map(decoded);
    } catch (error) {
      if (!(error instanceof ReplyError) && isProgramError(error)) {
        world.violate('program-error', `gateway ${this.name}: ${(error as Error).stack}`);
      }
      return undefined;
    } finally {
      caller.hangUp();
    }
  }

  [Symbol.dispose](): void {
    this.#closing.abort();
  }
}

/** The primary encodes the replies of the commands that it runs. No simulated command replies with an array. */
function decoded(reply: Reply): Reply {
  if (typeof reply !== 'object' || reply === null || !('encoded' in reply)) return reply;
  if (isNil(reply)) return null;
  const line = reply.encoded.slice(1, -'\r\n'.length);
  switch (reply.encoded[0]) {
    case '$':
      return stringsOf(reply)[0]!;
    case ':':
      return Number(line);
    case '+':
      return { status: line };
    default:
      return { error: line };
  }
}
