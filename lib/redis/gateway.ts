/**
 * Serves Redis' protocol, and keeps the keys in a cluster. It uses Shiplog's client, and has no data
 * of its own, so any number of gateways can serve one cluster. README.md in this folder explains how.
 */
import type { Socket } from 'node:net';
import { BorrowingClient } from '../client/borrowing-client.ts';
import { type Client, type ConnectOptions, connect } from '../client/index.ts';
import type { Environment } from '../env/environment.ts';
import { randomId } from '../env/random.ts';
import { nextTurn } from '../env/time/clock.ts';
import { DecodeCache } from '../evaluator/stored/decode-cache.ts';
import { ScoreCache } from '../evaluator/stored/score-cache.ts';
import { FollowedCalls } from './blocking/followed-calls.ts';
import { Places } from './blocking/places.ts';
import { WaitingRoom } from './blocking/waiting-room.ts';
import { DataReturns } from './transactions/data-returns.ts';
import { SizeWatch } from './transactions/size-watch.ts';
import { COMMANDS } from './session/command-table.ts';
import { answerSurvey } from './session/survey-commands.ts';
import { Connection, type ConnectionParts } from './connection/connection.ts';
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
import { KeyspaceCensus } from './store/keyspace-census.ts';
import { bytesOfText } from '../evaluator/resp/reply.ts';
import { Cluster } from './store/cluster.ts';
import { Databases } from './store/databases.ts';
import { KeyScans } from './store/key-scans.ts';
import { PageCache } from './store/page-cache.ts';
import { ScanCursors } from './store/scan-cursors.ts';
import { CommandClock } from '../evaluator/run/command-clock.ts';
import type { GroupParts } from './transactions/group-parts.ts';
import { TransactionQueue } from './transactions/transaction-queue.ts';
import { WholeReads } from './transactions/whole-reads.ts';

/** What can change while a gateway runs. */
export interface GatewaySettings {
  readonly urls: readonly string[];
  readonly access?: ConnectOptions;
  readonly password?: string | undefined;
}

export interface GatewayOptions extends GatewaySettings {
  readonly environment: Pick<Environment, 'clock' | 'random'>;
  /** Database N has its keys under this prefix, followed by `N/`. */
  readonly prefix: string;
  readonly version: string;
  /** Names this gateway in the primary's log, in the console and in CLIENT LIST. */
  readonly name: string;
  /** If this is false, every read asks a node. */
  readonly hasNearCache: boolean;
  /** If this is true, every connection is a declared worker. */
  readonly hasOnlyWorkers?: boolean | undefined;
  /** How long a command waits for the cluster, from its arrival. */
  readonly timeoutMs: number;
  /** The limit for the commands and replies of all connections together. */
  readonly memoryBytesMax?: number | undefined;
  /** The limit for the stored form of a hash, set or sorted set. */
  readonly collectionBytesMax?: number | undefined;
  /** The size of the pages of large collections. Tests make it tiny, so that most collections have pages. */
  readonly leafBytes?: number | undefined;
  /** Tests set this tiny limit on the keys of a batch, so that ordinary scripts take the path for large ones. */
  readonly scriptBatchKeys?: number | undefined;
  /** Tests give each cache of pages this tiny size, so that most collections exceed it. */
  readonly pageCacheBytes?: number | undefined;
  readonly log: GatewayLog;
}

/** A closing gateway waits this long for a quiet moment on each connection. */
const DRAIN_MS = 3_000;
/** A working cluster answers within this time. Cutting a request off would cost a connection and a settlement. */
const ABORT_GRACE = '1s';
/** Cached pages may take this share of the memory that commands and replies leave free, and so may the near cache. */
const CACHE_SHARE = 0.25;
/** The decoded form of collections in the near cache may take this much, compared with the near cache itself. */
const DECODED_SHARE = 0.25;
/** Unread messages may take this share of the memory, so that slow subscribers never make commands wait. */
const MESSAGE_SHARE = 0.75;

/** The ids of connections begin at a random number below this one, and so fit 32 bits for a long time. */
const FIRST_IDS = 1_000_000_000;

export class Gateway {
  readonly #client: BorrowingClient;
  readonly #watchClient: Client;
  readonly #parts: ConnectionParts & GroupParts;
  readonly #reports: GatewayReports;
  readonly #connections = new Set<Connection>();
  readonly #closed = new AbortController();
  readonly #startedMs: number;
  /** Gateways count from different numbers, so that a REDIRECT can't take one's connection for another's. */
  readonly #idBase: number;
  #urls: readonly string[];
  #password: string | undefined;

  constructor(options: GatewayOptions) {
    const { urls, access, password, timeoutMs, environment } = options;
    this.#client = new BorrowingClient(urls, {
      ...access,
      timeout: `${timeoutMs}ms`,
      fresh: true,
      ordered: true,
      abortGrace: ABORT_GRACE,
      nodeSockets: true,
    });
    this.#watchClient = connect(urls, { ...access, timeout: `${timeoutMs}ms`, nodeSockets: true });
    this.#urls = urls;
    this.#password = password;
    this.#startedMs = environment.clock.monotonicMs();
    this.#idBase = Math.floor(environment.random.uniform() * FIRST_IDS);
    this.#parts = this.#assemble(options);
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

  /** Reads a key and the time, to find a wrong URL, token or release early. @throws the client's errors. */
  async tryCluster(): Promise<void> {
    const { cluster, layout } = this.#parts.databases.get(0);
    await cluster.read((client) => client.getBytes(layout.prefix, { timeout: '3s' }));
    await cluster.nowMs();
  }

  /** Lets PUBSUB and CLIENT LIST on other gateways cover this one. */
  joinSurveys(): void {
    this.#parts.surveys.join();
  }

  /** Lets the nodes' consoles show this gateway. */
  startReports(): void {
    this.#reports.start();
  }

  /** The socket has to allow half-open connections. */
  accept(socket: Socket): void {
    const { counts } = this.#parts.stats;
    counts.acceptedConnections += 1;
    const connection = new Connection(socket, this.#idBase + counts.acceptedConnections, this.#parts);
    this.#connections.add(connection);
    void connection.ended.then(() => this.#connections.delete(connection));
    if (this.#connections.size <= GATEWAY_LIMITS.connectionsMax) return;
    counts.rejectedConnections += 1;
    socket.write('-ERR max number of clients reached\r\n');
    connection.end();
  }

  /** Closes no connection. @throws ShiplogError `bad-config`, with nothing changed. */
  reconfigure({ urls, access = {}, password }: GatewaySettings): void {
    const isMove = urls.join() !== this.#urls.join();
    if (isMove) this.#parts.places.leaveCluster();
    this.#client.reconfigure(urls, access);
    this.#watchClient.reconfigure(urls, access);
    this.#reports.useNodes(urls, access);
    const { cluster, feed, surveys } = this.#parts;
    if (isMove) cluster.noteMove();
    feed.reconnect();
    surveys.rejoin();
    this.#urls = urls;
    this.#password = password;
  }

  /** Logs a warning, unless it was logged lately. */
  warn(message: string): void {
    this.#parts.warn(message);
  }

  figures(): GatewayFigures {
    const { clock, stats, budget, cluster, subscriptions } = this.#parts;
    return {
      ...stats.counts,
      commands: stats.commands,
      uptimeMs: clock.monotonicMs() - this.#startedMs,
      connections: this.#connections.size,
      blockedClients: this.#parts.waitingRoom.waiterCount,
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
    const { clock, timeoutMs, cluster, scriptThread, longScriptThread, wholeReads } = this.#parts;
    // A TLS handshake may still add a connection while the others drain.
    while (this.#connections.size > 0) {
      const connections = [...this.#connections];
      for (const connection of connections) connection.drain();
      const timers = [
        clock.setTimer(DRAIN_MS, () => connections.forEach((each) => each.end())),
        // A command in many parts, such as a flush, gets a new timeout with each part.
        clock.setTimer(DRAIN_MS + timeoutMs, () => connections.forEach((each) => each.abandon())),
      ];
      await Promise.all(connections.map(({ ended }) => ended));
      for (const timer of timers) timer.cancel();
    }
    const endMs = clock.monotonicMs() + timeoutMs;
    await this.#parts.waitingRoom.close(timeoutMs);
    await this.#parts.followedCalls.close(endMs - clock.monotonicMs());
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
  }: GatewayOptions): ConnectionParts & GroupParts {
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
    const breakerParts = { clock, log, stats, timeoutMs, closed };
    const cluster = new Cluster(this.#client, nearCache, prefix, { ...breakerParts, warn });
    const cursors = new ScanCursors(prefix, { cluster, clock, warn });
    const databases = new Databases(cluster, prefix);
    const scripts = new ScriptCache();
    const scoreCacheSizes =
      pageCacheBytes === undefined
        ? undefined
        : { indexBytes: pageCacheBytes, scoreBytes: pageCacheBytes, nameBytes: pageCacheBytes / 2 };
    const threadOf = (settings: ThreadSettings): ScriptThread =>
      new ScriptThread(clock, { ...settings, scoreCacheSizes });
    const groupParts: GroupParts = {
      clock,
      random,
      stats,
      warn,
      cluster,
      leafBytes,
      scriptBatchKeys,
      scans: new KeyScans(cursors),
      scripts,
      dataReturns: new DataReturns(scripts),
      pageCache: new PageCache(() => pageCacheBytes ?? cacheBytesMax()),
      scoreCache: new ScoreCache(scoreCacheSizes ?? GATEWAY_LIMITS.mainThreadScoreCache),
      // These warnings name keys, so they have their own allowance, and can't crowd out the others.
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
    const watchParts = { clock, watchClient: this.#watchClient, cluster, warn, closed };
    const queue = new TransactionQueue(groupParts);
    const places = new Places({ ...groupParts, client: this.#client, queue, closed });
    const followedCalls = new FollowedCalls({ clock, queue, stats, warn });
    let turnEnd: Promise<void> | undefined;
    return {
      ...groupParts,
      version,
      name,
      timeoutMs,
      databases,
      cursors,
      queue,
      places,
      followedCalls,
      waitingRoom: new WaitingRoom({ clock, timeoutMs, places, followedCalls, warn }),
      commands: COMMANDS,
      trackedKeys,
      subscriptions,
      feed: new MessageFeed({ ...watchParts, subscriptions }),
      surveys: new Surveys({
        ...watchParts,
        random,
        answer: (question) => answerSurvey(this.#parts, question),
      }),
      sessions: () => Array.from(this.#connections, ({ session }) => session),
      decodeCache: new DecodeCache(() => DECODED_SHARE * cacheBytesMax()),
      hasOnlyWorkers,
      workers: { declared: new WeakMap(), detected: new WeakMap() },
      census: new KeyspaceCensus(clock, databases),
      budget,
      password: () => this.#password && bytesOfText(this.#password),
      figures: () => this.figures(),
      untilTurnEnds: () => (turnEnd ??= nextTurn(clock).then(() => (turnEnd = undefined))),
    };
  }
}
