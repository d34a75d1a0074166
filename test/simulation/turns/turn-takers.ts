/**
 * Gateways that count on two shared keys, through the product's `TransactionQueue` with its guesses and turns. No
 * reply may be behind one that was given before its command began, and no two increments may give the same count.
 */
import type { BorrowingClient } from '../../../lib/client/borrowing-client.ts';
import { Caller } from '../../../lib/redis/caller.ts';
import { SizeLimit } from '../../../lib/redis/collections/size-limit.ts';
import { GATEWAY_LIMITS } from '../../../lib/redis/limits.ts';
import { ScriptThread } from '../../../lib/redis/lua/script-thread.ts';
import { GatewayStats } from '../../../lib/redis/observe/gateway-stats.ts';
import { ReplyError } from '../../../lib/redis/resp/reply.ts';
import { Cluster } from '../../../lib/redis/store/cluster.ts';
import { Database } from '../../../lib/redis/store/database.ts';
import { KeyScans } from '../../../lib/redis/store/key-scans.ts';
import { PageCache } from '../../../lib/redis/store/page-cache.ts';
import { ScanCursors } from '../../../lib/redis/store/scan-cursors.ts';
import { CommandClock } from '../../../lib/redis/transactions/command-clock.ts';
import { TransactionQueue } from '../../../lib/redis/transactions/transaction-queue.ts';
import { WholeReads } from '../../../lib/redis/transactions/whole-reads.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { isProgramError } from '../simulated-machine.ts';
import type { World } from '../world.ts';
import { GatewayLink } from './gateway-link.ts';

/** A command's name, its key, and its further arguments. */
type Command = readonly [string, string, ...string[]];

const SHARED_PREFIX = 'shared/';
const TIMEOUT_MS = 3_000;
const THINK_MS_MAX = 1_500;
/** A batch that was given up may still wait for its turn this long, and then land. */
const LANDING_MS = 2_000;

/** The other judges tell writes apart by their values, so all counts lie above the ids of their records. */
const STEP = '1000000';

/** Unlike INCR, this command reads before it writes. */
const add = (key: string): Command => ['incrbyfloat', key, STEP];

/** GETEX could write, so it runs on a guess. Without options it then writes nothing. */
const TRANSACTIONS: readonly (readonly Command[])[] = [
  [add('one')],
  [add('one'), add('other')],
  [add('other'), add('one')],
  [['getex', 'one']],
];

export function isShared(key: string): boolean {
  return key.startsWith(SHARED_PREFIX);
}

export class TurnTakers {
  readonly #world: World;
  readonly #count: number;
  readonly #random: SeededRandom;
  /** The highest count that a reply has given for each key. */
  readonly #floors = new Map<string, number>();
  /** The key and the count of each increment that was answered. */
  readonly #increments = new Set<string>();

  constructor(world: World, count: number) {
    this.#world = world;
    this.#count = count;
    this.#random = world.countRandom.fork();
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    const names = Array.from({ length: this.#count }, (_, index) => `c${index + 1}`);
    await Promise.all(names.map((name) => this.#runGateway(name, mayGoOn)));
    await this.#world.sleep(LANDING_MS);
  }

  async #runGateway(name: string, mayGoOn: () => boolean): Promise<void> {
    const world = this.#world;
    const closing = new AbortController();
    const { queue, database } = this.#openGateway(name, closing.signal);
    while (mayGoOn()) {
      const commands = this.#random.pick(TRANSACTIONS);
      const floors = commands.map(([, key]) => this.#floors.get(key) ?? 0);
      const caller = new Caller(world.clock, TIMEOUT_MS, () => {});
      caller.noteProgress();
      const replies = await queue.execute({ commands }, caller, database).catch((error: unknown) => {
        if (error instanceof ReplyError || !isProgramError(error)) return;
        world.violate('program-error', `gateway ${name}: ${(error as Error).stack}`);
      });
      caller.hangUp();
      for (const [index, reply] of (replies ?? []).entries()) {
        this.#judge(name, commands[index]!, Number(reply), floors[index]!);
      }
      // Gateways meet on a key only if they often begin at the same moment.
      await world.sleep(
        this.#random.chance(0.6) ? 0 : THINK_MS_MAX - (world.clock.monotonicMs() % THINK_MS_MAX),
      );
    }
    closing.abort();
  }

  #judge(name: string, [command, key]: Command, count: number, floor: number): void {
    const world = this.#world;
    const said = `gateway ${name}: ${command} ${key} gives ${count}`;
    world.trace.event('turns', said);
    this.#floors.set(key, Math.max(this.#floors.get(key) ?? 0, count));
    // A forced promotion may lose counts.
    if (world.hasForced) return;
    if (!(count >= floor)) world.violate('stale-guess', `${said}, after ${floor} was known`);
    if (command === 'getex') return;
    if (this.#increments.has(`${key} ${count}`)) {
      world.violate('wrong-count', `${said}, as an earlier one did`);
    }
    this.#increments.add(`${key} ${count}`);
  }

  #openGateway(name: string, closed: AbortSignal): { queue: TransactionQueue; database: Database } {
    const { clock } = this.#world;
    const warn = (): void => {};
    const stats = new GatewayStats();
    const client = new GatewayLink(this.#world, name) as unknown as BorrowingClient;
    const breakerParts = { clock, log: { warn, info: warn }, stats, timeoutMs: TIMEOUT_MS, closed };
    const cluster = new Cluster(client, undefined, SHARED_PREFIX, breakerParts);
    // No command here runs a script, so this thread never starts.
    const thread = new ScriptThread(clock, GATEWAY_LIMITS.script);
    const queue = new TransactionQueue({
      clock,
      random: this.#random.fork(),
      stats,
      warn,
      cluster,
      leafBytes: GATEWAY_LIMITS.leafBytes,
      scans: new KeyScans(new ScanCursors(SHARED_PREFIX, { cluster, clock, warn })),
      pageCache: new PageCache(() => 0),
      sizeLimit: new SizeLimit(undefined, stats, warn),
      scriptThread: thread,
      longScriptThread: thread,
      wholeReads: new WholeReads(clock, thread, () => true),
      commandClock: new CommandClock(clock),
    });
    return { queue, database: new Database(cluster, SHARED_PREFIX) };
  }
}
