import type { WaitQueueDependencies } from '../blocking/wait-queue.ts';
import type { WaitingRoom } from '../blocking/waiting-room.ts';
import type { Caller } from '../caller.ts';
import type { DecodeCache } from '../../evaluator/stored/decode-cache.ts';
import type { ScoreCache } from '../../evaluator/stored/score-cache.ts';
import type { TrafficRates } from '../observe/traffic-rates.ts';
import type { SizeWatch } from '../transactions/size-watch.ts';
import {
  type Arguments,
  type CommandFlag,
  type CommandSpec,
  NO_KEYS,
} from '../../evaluator/commands/command.ts';
import { isFeatureProbe } from '../../evaluator/commands/unsupported.ts';
import type { ScriptCache } from '../../evaluator/lua/script-cache.ts';
import { databaseOfKey, keyOfDatabase, plainKey } from '../../evaluator/stored/qualified-key.ts';
import type { ScriptThread } from '../../evaluator/run/script-thread.ts';
import type { MessageFeed } from '../messages/message-feed.ts';
import { type Outlet, Subscriber } from '../messages/subscriber.ts';
import type { Subscriptions } from '../messages/subscriptions.ts';
import type { Surveys } from '../messages/surveys.ts';
import type { TrackedKeys } from '../near-cache/tracked-keys.ts';
import { executePublishing, mayPublish } from './publishing.ts';
import type { GatewayFigures, GatewayStats } from '../observe/gateway-stats.ts';
import type { KeyspaceCensus } from '../store/keyspace-census.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { type Bytes, type Reply, ReplyError, type RespVersion } from '../../evaluator/resp/reply.ts';
import type { Cluster } from '../store/cluster.ts';
import type { Database } from '../store/database.ts';
import type { Databases } from '../store/databases.ts';
import type { KeyScans } from '../store/key-scans.ts';
import type { PageCache } from '../store/page-cache.ts';
import type { ScanCursors } from '../store/scan-cursors.ts';
import type { SiteMarks } from '../store/site-marks.ts';
import type { Transaction, TransactionResult, Watch } from '../../evaluator/run/evaluate.ts';
import type { TransactionQueue } from '../transactions/transaction-queue.ts';
import type { Listing, ListingRequest } from '../../evaluator/view/view.ts';
import { checkNamedKeys } from './name-counts.ts';
import { WORKER_RETRY_TIMEOUT_MS, runWithRetries } from './outage-retries.ts';
import { Tracker } from './tracker.ts';
import { BlockingWorkers, QueueUse } from './worker-detection.ts';

/** The services and settings that all client sessions of a gateway share. */
export interface GatewayContext extends WaitQueueDependencies {
  readonly waitingRoom: WaitingRoom;
  readonly version: string;
  /** The gateway's name in CLIENT LIST. */
  readonly name: string;
  readonly commands: ReadonlyMap<string, Command>;
  readonly cluster: Cluster;
  readonly databases: Databases;
  readonly queue: TransactionQueue;
  readonly scans: KeyScans;
  readonly pageCache: PageCache;
  readonly decodeCache: DecodeCache;
  readonly scoreCache?: ScoreCache;
  readonly cursors: ScanCursors;
  readonly siteMarks: SiteMarks;
  readonly scripts: ScriptCache;
  readonly scriptThread: ScriptThread;
  readonly sizeWatch: SizeWatch;
  readonly rates: TrafficRates;
  readonly subscriptions: Subscriptions;
  readonly trackedKeys: TrackedKeys;
  readonly feed: MessageFeed;
  readonly surveys: Surveys;
  readonly sessions: () => readonly Session[];
  /** Treats every connection as if it had logged in as `worker`. */
  readonly hasOnlyWorkers: boolean;
  /**
   * Declared and detected workers are counted apart, so a pop grants privileges only within its own group.
   */
  readonly workers: Readonly<Record<'declared' | 'detected', WeakMap<Database, BlockingWorkers>>>;
  readonly stats: GatewayStats;
  readonly census: KeyspaceCensus;
  readonly figures: () => GatewayFigures;
  readonly password: () => Bytes | undefined;
  /** Logs a warning, unless the same warning was logged recently. */
  readonly warn: (message: string) => void;
  /**
   * Resolves after the event loop has handled all ready input, so that the GETs of many clients can share a
   * request.
   */
  readonly untilTurnEnds: () => Promise<void>;
}

type Serve = (session: Session, args: Arguments) => Reply | Promise<Reply>;

export interface Command extends CommandSpec {
  /** A handler with access to the connection. Without one, the command runs in the evaluator. */
  readonly serve?: Serve;
}

export type Commands = Readonly<Record<string, Command>>;

/** Defines a command that needs the connection or a whole database, and so can't be part of a transaction. */
export function sessionCommand(arity: number, serve: Serve, ...flags: readonly CommandFlag[]): Command {
  return { arity, flags: ['noscript', 'no_multi', ...flags], keys: NO_KEYS, serve };
}

/** Defines a command that uses no key. MULTI may queue it, but EXEC runs it outside the transaction. */
export function keylessCommand(arity: number, serve: Serve): Command {
  return { arity, flags: ['noscript'], keys: NO_KEYS, serve };
}

/** The part of a client connection that command handlers may use. */
export interface ConnectionControl extends Outlet {
  /** True if the connection will close once the running commands have finished. */
  readonly isEnding: boolean;
  /** Aborts when either side starts to close the connection. At shutdown, the reason is `drain`. */
  readonly interrupted: AbortSignal;
  /** True if more input from the client is buffered behind the running commands. */
  readonly hasMoreInput: boolean;
  /** The client's and the gateway's end of the connection, each as `host:port`. */
  readonly addresses: { readonly remote: string; readonly local: string };
  /** Delays pub/sub messages to this connection until the replies to the running commands have been sent. */
  holdMessages(): void;
  /** Like `push`, but `holdMessages` does not delay it. */
  pushAtOnce(encoded: Bytes): void;
  quit(): void;
  /**
   * Closes the connection unless more input arrives soon, which frees phpredis after a failed EXEC.
   * @param refusal the EXEC's error. It is logged on closing, because the client may never report it.
   */
  endUnlessUsed(refusal: string): void;
}

/** An open MULTI block, with the commands queued so far. */
export interface Multi {
  readonly commands: Argv[];
  /** True if the client sent further commands right after MULTI, without waiting for its reply. */
  readonly isPipelined: boolean;
  bytes: number;
  /** True if a command was rejected while being queued. EXEC then fails with EXECABORT. */
  isSpoiled: boolean;
}

/** The Redis state of one client connection: login, selected database, MULTI, WATCH and subscriptions. */
export class Session {
  readonly context: GatewayContext;
  readonly id: number;
  readonly caller: Caller;
  readonly connection: ConnectionControl;
  readonly subscriber: Subscriber;
  readonly createdMs: number;
  readonly library = { name: '', version: '' };
  lastCommand = 'NULL';
  lastCommandMs: number;
  isBlocked = false;
  readonly queueUse = new QueueUse();
  readonly tracker: Tracker = new Tracker(this);
  version: RespVersion = 2;
  databaseIndex = 0;
  /** While an EXEC runs, the database that will be selected if it succeeds. */
  databaseIndexAfterExec: number | undefined;
  name: Bytes = '';
  isAuthenticated: boolean;
  user: 'default' | 'worker' = 'default';
  /** True once the client has sent HELLO or CLIENT SETINFO, which phpredis 5 never does. */
  hasIntroducedItself = false;
  /** The keys outside the selected database are qualified. */
  watched = new Map<Bytes, Watch>();
  watchedBytes = 0;
  multi: Multi | undefined;

  constructor(context: GatewayContext, id: number, caller: Caller, connection: ConnectionControl) {
    this.context = context;
    this.id = id;
    this.caller = caller;
    this.connection = connection;
    this.subscriber = new Subscriber(connection, this);
    this.createdMs = this.lastCommandMs = context.clock.monotonicMs();
    this.isAuthenticated = context.password() === undefined;
  }

  get database(): Database {
    return this.context.databases.get(this.databaseIndex);
  }

  get isDeclaredWorker(): boolean {
    return this.user === 'worker' || this.context.hasOnlyWorkers;
  }

  /** True for a job-queue worker whose commands, including reads, wait out an outage instead of failing. */
  get waitsInOutage(): boolean {
    return this.isDeclaredWorker || this.queueUse.awaitsJobs;
  }

  get workers(): BlockingWorkers {
    const { context, database } = this;
    const byDatabase = context.workers[this.isDeclaredWorker ? 'declared' : 'detected'];
    if (!byDatabase.has(database)) byDatabase.set(database, new BlockingWorkers(context.clock));
    return byDatabase.get(database)!;
  }

  get isInTransaction(): boolean {
    return this.multi !== undefined || this.watched.size > 0;
  }

  /** True in RESP2's subscriber mode, which allows few commands because replies look like messages. */
  get onlyListens(): boolean {
    return this.version === 2 && this.subscriber.count > 0;
  }

  get heldBytes(): number {
    const nameBytes = this.name.length + this.library.name.length + this.library.version.length;
    const ownBytes = this.watchedBytes + nameBytes + this.subscriber.heldBytes;
    return (this.multi?.bytes ?? 0) + ownBytes;
  }

  noteCommand(name: string, nowMs: number): void {
    this.lastCommandMs = nowMs;
    this.lastCommand = name;
    this.queueUse.noteCommand();
    this.caller.retryTimeoutMs = this.waitsInOutage ? WORKER_RETRY_TIMEOUT_MS : 0;
  }

  select(index: number): void {
    const previous = this.databaseIndex;
    if (index === previous) return;
    const renamed = (key: Bytes): Bytes =>
      keyOfDatabase(databaseOfKey(key) ?? previous, plainKey(key), index);
    this.watched = new Map(this.watched.entries().map(([key, watch]) => [renamed(key), watch]));
    this.databaseIndex = index;
  }

  execute(transaction: Transaction): Promise<TransactionResult> {
    checkNamedKeys(transaction, this.context.warn);
    const run = (each: Transaction): Promise<TransactionResult> =>
      runWithRetries(this, { ...each, version: this.version });
    if (!transaction.commands.some(mayPublish)) return run(transaction);
    this.connection.holdMessages();
    return executePublishing(this, transaction, run);
  }

  list(request: ListingRequest): Promise<Listing> {
    return this.context.scans.list(this.database, request, {
      read: (start) => this.caller.call('read', start),
      hold: this.caller.hold,
    });
  }

  /** Logs an unsupported request, and returns the error to throw. */
  refusal(message: Bytes): ReplyError {
    this.context.warn(message);
    return new ReplyError(message);
  }

  unknownSubcommand(name: string, subcommand: Bytes): ReplyError {
    const message = `ERR unknown subcommand '${subcommand.slice(0, 64)}': Shiplog's gateway lacks it for ${name}`;
    return isFeatureProbe([name, subcommand]) ? new ReplyError(message) : this.refusal(message);
  }
}
