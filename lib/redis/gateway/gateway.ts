/**
 * A server that speaks the Redis protocol and stores the keys in a Shiplog cluster. It stores no data itself,
 * so any number of gateways can serve one cluster. README.md explains the design.
 */
import type { Socket } from 'node:net';
import { GatewayClient } from '../client/gateway-client.ts';
import { WatchClient } from '../client/watch-client.ts';
import type { ConnectOptions } from '../../client/index.ts';
import type { Environment } from '../../env/environment.ts';
import { randomId } from '../../env/random.ts';
import { nextTurn } from '../../env/time/clock.ts';
import { DecodeCache } from '../evaluator/stored/decode-cache.ts';
import { ScoreCache } from '../evaluator/stored/score-cache.ts';
import { FollowedCalls } from './blocking/followed-calls.ts';
import { Registrations } from './blocking/registrations.ts';
import { WaitingRoom } from './blocking/waiting-room.ts';
import { ExpectedDeclines } from './transactions/expected-declines.ts';
import { SizeWatch } from './transactions/size-watch.ts';
import { COMMANDS } from './session/command-table.ts';
import { answerSurvey } from './session/survey-commands.ts';
import { Connection, type ConnectionDependencies } from './connection/connection.ts';
import { MemoryBudget } from './connection/memory-budget.ts';
import { GATEWAY_LIMITS } from './limits.ts';
import { COMMAND_LIMITS } from '../evaluator/limits.ts';
import { ScriptCache } from '../evaluator/lua/script-cache.ts';
import { ScriptThread, type ThreadSettings } from '../evaluator/run/script-thread.ts';
import { MessageFeed } from './messages/message-feed.ts';
import { Subscriptions } from './messages/subscriptions.ts';
import { Surveys } from './messages/surveys.ts';
import { NearCache } from './near-cache/near-cache.ts';
import { TrackedKeys } from './near-cache/tracked-keys.ts';
import { type GatewayLog, throttledWarnings } from './observe/gateway-log.ts';
import { GatewayReports } from './observe/gateway-reports.ts';
import { type GatewayFigures, GatewayStats, NO_NEAR_CACHE } from './observe/gateway-stats.ts';
import { TrafficRates } from './observe/traffic-rates.ts';
import { KeyspaceCensus } from './store/keyspace-census.ts';
import { bytesOfText } from '../evaluator/resp/reply.ts';
import { Cluster } from './store/cluster.ts';
import { Databases } from './store/databases.ts';
import { KeyScans } from './store/key-scans.ts';
import { PageCache } from './store/page-cache.ts';
import { ScanCursors } from './store/scan-cursors.ts';
import { SiteMarks } from './store/site-marks.ts';
import { CommandClock } from '../evaluator/run/command-clock.ts';
import type { GroupDependencies } from './transactions/group-dependencies.ts';
import { TransactionQueue } from './transactions/transaction-queue.ts';
import { WholeReads } from './transactions/whole-reads.ts';

/** The settings that can be changed without restarting the gateway. */
export interface GatewaySettings {
  readonly urls: readonly string[];
  readonly access?: ConnectOptions;
  readonly password?: string | undefined;
}

export interface GatewayOptions extends GatewaySettings {
  readonly environment: Pick<Environment, 'clock' | 'random'>;
  /** The keys of Redis database N are stored under this prefix, followed by `N/`. */
  readonly prefix: string;
  readonly version: string;
  /** Names this gateway in the primary's log, in the console and in CLIENT LIST. */
  readonly name: string;
  readonly hasNearCache: boolean;
  /** Which nodes get the reads. The watch for messages and notifications follows the order of the URLs. */
  readonly readFrom?: ConnectOptions['readFrom'];
  /** Treats every connection as if it had logged in as `worker`. */
  readonly hasOnlyWorkers?: boolean | undefined;
  /** How long a command waits for the cluster, from its arrival. */
  readonly timeoutMs: number;
  /** The memory limit for the buffered commands and replies of all connections together. */
  readonly memoryBytesMax?: number | undefined;
  /** The maximum stored size of a hash, set or sorted set. */
  readonly collectionBytesMax?: number | undefined;
  /** The page size of large collections. Tests lower it to exercise paging. */
  readonly leafBytes?: number | undefined;
  /** The most keys that a script commits in one batch. Tests lower it to exercise bulk commits. */
  readonly scriptBatchKeys?: number | undefined;
  /** The size of the page and score caches. Tests lower it to force evictions. */
  readonly pageCacheBytes?: number | undefined;
  readonly log: GatewayLog;
}

/** How long shutdown waits for a connection to become idle. */
const DRAIN_MS = 3_000;
/**
 * How long a request may go on after its client has disconnected. Aborting at once would close the HTTP
 * connection and leave a write in doubt, which takes another request to resolve.
 */
const ABORT_GRACE = '1s';
/** The page cache and the near cache may each use this share of the free memory budget. */
const CACHE_SHARE = 0.25;
/** The size of the cache of decoded collections, relative to the near cache. */
const DECODED_SHARE = 0.25;
/** The budget's share for unread messages. The rest keeps slow subscribers from stalling commands. */
const MESSAGE_SHARE = 0.75;

/** The bound of `#idBase`. It leaves over a billion ids within a signed 32-bit integer. */
const FIRST_IDS = 1_000_000_000;

export class Gateway {
  readonly #client: GatewayClient;
  readonly #watchClient: WatchClient;
  readonly #dependencies: ConnectionDependencies & GroupDependencies;
  readonly #reports: GatewayReports;
  readonly #connections = new Set<Connection>();
  readonly #closed = new AbortController();
  readonly #startedMs: number;
  /**
   * Client ids count up from this random number, so that CLIENT TRACKING REDIRECT with another gateway's id
   * fails instead of selecting an unrelated connection.
   */
  readonly #idBase: number;
  #urls: readonly string[];
  #password: string | undefined;

  constructor(options: GatewayOptions) {
    const { urls, access, password, timeoutMs, environment } = options;
    this.#client = new GatewayClient(urls, {
      ...access,
      timeout: `${timeoutMs}ms`,
      fresh: true,
      readFrom: options.readFrom,
      abortGrace: ABORT_GRACE,
      nodeSockets: true,
    });
    this.#watchClient = new WatchClient(urls, { ...access, timeout: `${timeoutMs}ms`, nodeSockets: true });
    this.#urls = urls;
    this.#password = password;
    this.#startedMs = environment.clock.monotonicMs();
    this.#idBase = Math.floor(environment.random.uniform() * FIRST_IDS);
    this.#dependencies = this.#assemble(options);
    this.#reports = new GatewayReports({
      id: randomId(environment.random),
      name: options.name,
      prefix: options.prefix,
      clock: environment.clock,
      figures: () => this.figures(),
      closed: this.#closed.signal,
    });
    this.#reports.useNodes(urls, access);
  }

  /**
   * Reads a key and the cluster's time, to detect a wrong URL, a wrong token or an incompatible release
   * early.
   * @throws ShiplogError `outdated-member`; the errors of Shiplog's client.
   */
  async tryCluster(): Promise<void> {
    const { cluster, layout } = this.#dependencies.databases.get(0);
    await cluster.read((client) => client.getBytes(layout.prefix, { timeout: '3s' }));
    await cluster.checkRelease();
    await cluster.nowMs();
  }

  /** Protects this site's keys from the flushes of others. Resolves after the first attempt, and never rejects. */
  markSite(): Promise<void> {
    return this.#dependencies.siteMarks.keepOwn();
  }

  /** Starts answering other gateways, so that their PUBSUB and CLIENT LIST include this gateway's clients. */
  joinSurveys(): void {
    this.#dependencies.surveys.join();
  }

  /** Starts sending periodic statistics to the nodes, which show them in the web console. */
  startReports(): void {
    this.#reports.start();
  }

  /** Serves a new client connection. The socket must have been created with `allowHalfOpen`. */
  accept(socket: Socket): void {
    const { counts } = this.#dependencies.stats;
    counts.acceptedConnections += 1;
    const connection = new Connection(socket, this.#idBase + counts.acceptedConnections, this.#dependencies);
    this.#connections.add(connection);
    void connection.ended.then(() => this.#connections.delete(connection));
    if (this.#connections.size <= GATEWAY_LIMITS.connectionsMax) return;
    counts.rejectedConnections += 1;
    socket.write('-ERR max number of clients reached\r\n');
    connection.end();
  }

  /**
   * Applies new settings without disconnecting any Redis client.
   * @throws ShiplogError `bad-config`, in which case the old settings stay in effect.
   */
  reconfigure({ urls, access = {}, password }: GatewaySettings): void {
    const isMove = urls.join() !== this.#urls.join();
    if (isMove) this.#dependencies.registrations.leaveCluster();
    this.#client.reconfigure(urls, access);
    this.#watchClient.reconfigure(urls, access);
    this.#reports.useNodes(urls, access);
    const { cluster, feed, surveys } = this.#dependencies;
    if (isMove) cluster.noteMove();
    feed.reconnect();
    surveys.rejoin();
    this.#urls = urls;
    this.#password = password;
  }

  /** Logs a warning, unless the same warning was logged recently. */
  warn(message: string): void {
    this.#dependencies.warn(message);
  }

  figures(): GatewayFigures {
    const { clock, stats, budget, cluster, subscriptions } = this.#dependencies;
    return {
      ...stats.counts,
      commands: stats.commands,
      uptimeMs: clock.monotonicMs() - this.#startedMs,
      connections: this.#connections.size,
      blockedClients: this.#dependencies.waitingRoom.waiterCount,
      bufferedBytes: budget.totalBytes,
      bufferedBytesMax: budget.bytesMax,
      canRead: cluster.reads.isAvailable,
      canWrite: cluster.writes.isAvailable,
      nearCache: cluster.nearCache?.figures() ?? NO_NEAR_CACHE,
      subscriptions: subscriptions.figures(),
    };
  }

  /** Answers the commands that are running, and closes all connections. */
  async close(): Promise<void> {
    const { clock, timeoutMs, cluster, scriptThread, longScriptThread, wholeReads } = this.#dependencies;
    // A TLS handshake may still add a connection while the others drain.
    while (this.#connections.size > 0) {
      const connections = [...this.#connections];
      for (const connection of connections) connection.drain();
      const timers = [
        clock.setTimer(DRAIN_MS, () => connections.forEach((each) => each.end())),
        // A hard deadline, because commands such as FLUSHDB restart their timeout after each step.
        clock.setTimer(DRAIN_MS + timeoutMs, () => connections.forEach((each) => each.abandon())),
      ];
      await Promise.all(connections.map(({ ended }) => ended));
      for (const timer of timers) timer.cancel();
    }
    const endMs = clock.monotonicMs() + timeoutMs;
    await this.#dependencies.waitingRoom.close(timeoutMs);
    await this.#dependencies.followedCalls.close(endMs - clock.monotonicMs());
    const deadline = clock.setTimer(endMs - clock.monotonicMs(), () => this.#closed.abort());
    await cluster.lateNotes;
    deadline.cancel();
    this.#closed.abort();
    const threads = [scriptThread, longScriptThread, wholeReads.thread];
    await Promise.all([cluster.nearCache?.close(), ...threads.map((thread) => thread.stop())]);
  }

  #assemble({
    environment,
    prefix,
    version,
    name,
    hasNearCache,
    hasOnlyWorkers = false,
    timeoutMs,
    memoryBytesMax,
    collectionBytesMax,
    leafBytes = COMMAND_LIMITS.leafBytes,
    scriptBatchKeys,
    pageCacheBytes,
    log,
  }: GatewayOptions): ConnectionDependencies & GroupDependencies {
    const { clock, random } = environment;
    const stats = new GatewayStats();
    const warn = throttledWarnings(clock, log);
    const closed = this.#closed.signal;
    const budget = new MemoryBudget(clock, memoryBytesMax ?? GATEWAY_LIMITS.memoryBytes);
    const cacheBytesMax = (): number => CACHE_SHARE * Math.max(0, budget.bytesMax - budget.totalBytes);
    const send = this.#client.poll.bind(this.#client);
    const bytesMax = (): number => Math.max(0, cacheBytesMax() - trackedKeys.bytes);
    const nearCache = hasNearCache
      ? new NearCache({ clock, borrowerId: randomId(random), name, send, bytesMax, warn })
      : undefined;
    const trackedKeys = new TrackedKeys(clock, nearCache);
    const cluster = new Cluster(this.#client, nearCache, prefix, { clock, log, stats, timeoutMs, closed });
    const cursors = new ScanCursors(prefix, { cluster, clock, warn });
    const databases = new Databases(cluster, prefix);
    const scripts = new ScriptCache();
    const scoreCacheSizes =
      pageCacheBytes === undefined
        ? undefined
        : { indexBytes: pageCacheBytes, scoreBytes: pageCacheBytes, nameBytes: pageCacheBytes / 2 };
    const threadOf = (settings: ThreadSettings): ScriptThread =>
      new ScriptThread(clock, { ...settings, scoreCacheSizes });
    const groupDependencies: GroupDependencies = {
      clock,
      random,
      stats,
      warn,
      cluster,
      leafBytes,
      scriptBatchKeys,
      scans: new KeyScans(cursors),
      scripts,
      expectedDeclines: new ExpectedDeclines(scripts),
      pageCache: new PageCache(() => pageCacheBytes ?? cacheBytesMax()),
      scoreCache: new ScoreCache(scoreCacheSizes ?? GATEWAY_LIMITS.mainThreadScoreCache),
      // Size warnings name keys, so they get their own throttle, where they can't crowd out others.
      sizeWatch: new SizeWatch(collectionBytesMax, stats, throttledWarnings(clock, log)),
      scriptThread: threadOf(GATEWAY_LIMITS.script),
      longScriptThread: threadOf(GATEWAY_LIMITS.longScript),
      wholeReads: new WholeReads(
        clock,
        threadOf(GATEWAY_LIMITS.wholeRead),
        () => budget.totalBytes <= budget.bytesMax / 2,
      ),
      commandClock: new CommandClock(clock),
    };
    const subscriptions = new Subscriptions({ clock, stats, bytesMax: MESSAGE_SHARE * budget.bytesMax });
    const watchDependencies = { clock, watchClient: this.#watchClient, cluster, warn, closed };
    const queue = new TransactionQueue(groupDependencies);
    const registrations = new Registrations({ ...groupDependencies, client: this.#client, queue, closed });
    const followedCalls = new FollowedCalls({ clock, queue, stats, warn });
    let turnEnd: Promise<void> | undefined;
    return {
      ...groupDependencies,
      version,
      name,
      timeoutMs,
      databases,
      cursors,
      siteMarks: new SiteMarks(prefix, { cluster, clock, warn, closed }),
      queue,
      registrations,
      followedCalls,
      waitingRoom: new WaitingRoom({ clock, timeoutMs, registrations, followedCalls, warn }),
      commands: COMMANDS,
      trackedKeys,
      subscriptions,
      feed: new MessageFeed({ ...watchDependencies, prefix, databases, subscriptions }),
      surveys: new Surveys({
        ...watchDependencies,
        random,
        answer: (question) => answerSurvey(this.#dependencies, question),
      }),
      sessions: () => Array.from(this.#connections, ({ session }) => session),
      decodeCache: new DecodeCache(() => DECODED_SHARE * cacheBytesMax()),
      hasOnlyWorkers,
      workers: { declared: new WeakMap(), detected: new WeakMap() },
      rates: new TrafficRates(clock, stats, closed),
      census: new KeyspaceCensus(clock, databases),
      budget,
      password: () => this.#password && bytesOfText(this.#password),
      figures: () => this.figures(),
      untilTurnEnds: () => (turnEnd ??= nextTurn(clock).then(() => (turnEnd = undefined))),
    };
  }
}
