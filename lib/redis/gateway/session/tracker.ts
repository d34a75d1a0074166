/**
 * Implements CLIENT TRACKING for one connection: records which keys the client reads, and sends it an
 * invalidation when one may have changed. ../near-cache/README.md explains the design.
 *
 * A NOLOOP client gets no invalidations for its own writes. Only a write's result shows which those are, so
 * the tracker records the write, and defers the client's invalidations while it runs.
 *
 * The names of keys are always qualified here, because they outlast a SELECT, and other connections share them.
 */
import { LIMITS } from '../../../base/limits.ts';
import type { Clock, Timer } from '../../../env/time/clock.ts';
import {
  type CommandFlag,
  type CommandSpec,
  fitsArity,
  keysOf,
  nameOf,
} from '../../evaluator/commands/command.ts';
import { keysAcrossDatabases } from '../../evaluator/commands/select.ts';
import type { Bytes, Reply, RespVersion } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { isQualified, keyOfDatabase, plainKey } from '../../evaluator/stored/qualified-key.ts';
import type { Caller } from '../caller.ts';
import { type Subscriber, encodePush } from '../messages/subscriber.ts';
import type { Version } from '../near-cache/copies.ts';
import type { KeyTracker, TrackedKey, TrackedKeys } from '../near-cache/tracked-keys.ts';
import type { Database } from '../store/database.ts';
import { ANY_VERSION, type RecordedWrite, WriteRecorder } from '../store/write-recorder.ts';

export interface TrackingSession {
  readonly context: {
    readonly clock: Clock;
    readonly commands: ReadonlyMap<string, CommandSpec>;
    readonly trackedKeys: TrackedKeys;
  };
  readonly connection: {
    readonly isEnding: boolean;
    readonly unsentBytes: number;
    pushAtOnce(encoded: Bytes): void;
  };
  readonly id: number;
  readonly caller: Caller;
  readonly database: Database;
  readonly subscriber: Subscriber;
  readonly version: RespVersion;
  readonly multi: { readonly commands: readonly Argv[] } | undefined;
}

export interface TrackingOptions {
  /** The id of the connection that receives the invalidations (REDIRECT), or 0 without redirection. */
  readonly redirectId: number;
  readonly mode: 'optin' | 'optout' | undefined;
  readonly isNoLoop: boolean;
}

/** The state that `Tracker.begin` hands to `Tracker.end`. */
export interface TrackedRun {
  /** The commands that run now: the whole block for EXEC, and none while MULTI is queueing. */
  readonly commands: readonly Argv[];
  readonly isExec: boolean;
  /** True for a CLIENT command, which does not use up CLIENT CACHING, as in Redis. */
  readonly keepsChoice: boolean;
  /** Undefined if these commands are not tracked. */
  readonly reads: Reads | undefined;
}

interface Reads {
  /**
   * The keys that the commands may read. A key whose changes the gateway might miss maps to undefined, and is
   * invalidated soon after the read.
   */
  readonly keys: Map<Bytes, TrackedKey | undefined>;
  /** The keys to track when the commands end. A script's reads are added after it has run. */
  readonly names: Set<Bytes>;
}

interface DueInvalidation {
  readonly name: Bytes;
  readonly dueMs: number;
  /** The version of the key that the client has cached, if known. */
  readonly version: Version | undefined;
}

/** A NOLOOP client's running write. */
interface OwnWrite {
  readonly recorder: WriteRecorder;
  /** Invalidations are deferred until this time at most. */
  readonly untilMs: number;
  readonly deferredKeys: Set<string>;
}

const INVALIDATION_CHANNEL = '__redis__:invalidate';
/** How often due invalidations are sent. */
const SOON_MS = 100;
/** The longest that a NOLOOP client's write defers its invalidations. */
const OWN_WRITE_MS = 400;

export class Tracker implements KeyTracker {
  /** Undefined while tracking is off. */
  options: TrackingOptions | undefined;
  /** True after CLIENT CACHING, until the end of the next command or transaction. */
  hasCachingChoice = false;
  isRedirectBroken = false;
  readonly #session: TrackingSession;
  readonly #held = new Map<string, { readonly key: TrackedKey; readonly version: Version | undefined }>();
  /** The unsent invalidations, by stored key. */
  readonly #due = new Map<string, DueInvalidation>();
  #ownWrite: OwnWrite | undefined;
  #timer: Timer | undefined;
  #target: TrackingSession | undefined;
  /** The database in which the running commands have started. An EXEC may end in another. */
  #homeIndex = 0;

  constructor(session: TrackingSession) {
    this.#session = session;
  }

  /** Turns tracking on. `target` is the session that receives the invalidations, if REDIRECT was given. */
  start(options: TrackingOptions, target: TrackingSession | undefined): void {
    this.options = options;
    this.#target = target;
    this.isRedirectBroken = false;
  }

  stop(): void {
    for (const { key } of this.#held.values()) this.#session.context.trackedKeys.release(key, this);
    this.#held.clear();
    this.#due.clear();
    this.options = this.#target = undefined;
    this.hasCachingChoice = this.isRedirectBroken = false;
  }

  /** Call this before the commands run, and pass the result to `end` before their replies are sent. */
  begin(sent: readonly Argv[]): TrackedRun {
    const { multi, database } = this.#session;
    this.#homeIndex = database.index;
    const isExec = multi !== undefined && nameOf(sent[0]!) === 'exec';
    const commands = isExec ? multi.commands : multi === undefined ? sent : [];
    if (this.options?.isNoLoop === true && this.#mayWriteTracked(commands)) this.#beginOwnWrite();
    const keepsChoice = this.options !== undefined && nameOf(sent[0]!) === 'client';
    return {
      commands,
      isExec,
      keepsChoice,
      reads: this.#tracksNext ? this.#beginReads(commands) : undefined,
    };
  }

  /**
   * Starts tracking the keys that the commands have read.
   * @param sentReplies is undefined if the commands did not run and will be retried.
   */
  end({ commands, isExec, keepsChoice, reads }: TrackedRun, sentReplies: Reply[] | undefined): void {
    const { context, caller, database, multi } = this.#session;
    const { trackedKeys } = context;
    const replies = isExec ? sentReplies!.find((reply) => Array.isArray(reply)) : sentReplies;
    const ownWrites = this.#endOwnWrite();
    if (trackedKeys.count > 0) {
      trackedKeys.noteWrite(ownWrites?.keys().toArray() ?? this.#writtenKeysOf(commands));
    }
    if (this.options !== undefined && replies !== undefined) {
      // Invalidate before replying to a write, or the client could still read the old value from its cache.
      if (this.#due.size > 0 && commands.some((argv) => this.#hasFlag(argv, 'write'))) this.#sendDue();
      // If CLIENT TRACKING ON ran inside this MULTI, the block's reads were not tracked, so invalidate them.
      const lateNames = reads === undefined && this.#tracksNext ? this.#keysOf(commands, 'readonly') : [];
      for (const name of lateNames) this.#sendLater(database.layout.storedKey(name), name, 0);
      if (reads !== undefined) this.#holdReads(reads, ownWrites);
    }
    reads?.keys.forEach((key) => key && trackedKeys.endRead(key));
    caller.onScriptReads = undefined;
    if (multi === undefined && !keepsChoice) this.hasCachingChoice = false;
  }

  invalidate(keys: readonly TrackedKey[]): void {
    const delayMs = (this.#ownWrite?.untilMs ?? -Infinity) - this.#session.context.clock.monotonicMs();
    for (const { storedKey, name } of keys) {
      if (delayMs > 0) {
        this.#ownWrite!.deferredKeys.add(storedKey);
        this.#sendLater(storedKey, name, delayMs, this.#held.get(storedKey)?.version);
      } else if (this.#mayOvertake) this.#sendLater(storedKey, name, 0);
      this.#held.delete(storedKey);
    }
    if (delayMs <= 0) this.#send(keys.map(({ name }) => name));
  }

  get #tracksNext(): boolean {
    return this.options !== undefined && this.hasCachingChoice === (this.options.mode === 'optin');
  }

  /** True if an invalidation on REDIRECT's socket could overtake a reply that is still buffered. */
  get #mayOvertake(): boolean {
    return this.#target !== undefined && this.#session.connection.unsentBytes > 0;
  }

  #beginReads(commands: readonly Argv[]): Reads {
    const { context, caller, database } = this.#session;
    const reads: Reads = { keys: new Map(), names: new Set(this.#keysOf(commands, 'readonly')) };
    // The primary reports changes only for keys in the near cache. Writes, blocking commands and scripts may
    // run on the primary, and so bypass it. A recorded write always runs in the gateway, and reads even a
    // script's KEYS through the cache.
    const isRecorded = this.#ownWrite !== undefined;
    const passesNearCache =
      isRecorded || !commands.some((argv) => this.#hasFlag(argv, 'write', 'blocking', 'script_runner'));
    const scriptKeys = isRecorded ? this.#keysOf(commands, 'script_runner') : [];
    for (const name of new Set([...reads.names, ...scriptKeys])) {
      reads.keys.set(
        name,
        context.trackedKeys.beginRead(database.layout.storedKey(name), name, passesNearCache),
      );
    }
    caller.onScriptReads = (names) => {
      for (const name of names) reads.names.add(this.#qualified(name));
    };
    return reads;
  }

  #holdReads({ keys, names }: Reads, ownWrites: WriteRecorder['writes'] | undefined): void {
    const { layout, cluster } = this.#session.database;
    const written = new Map<Bytes, Version>();
    for (const name of names) {
      const version = ownWrites?.get(layout.storedKey(name))?.after;
      if (version === undefined || cluster.nearCache === undefined) this.#hold(name, keys.get(name));
      else written.set(name, version);
    }
    if (written.size > 0) void this.#holdWritten(written);
  }

  /**
   * Keeps tracking the keys that a NOLOOP client has both read and written, by reading them back into the
   * near cache. Another client may write first, so an invalidation is scheduled, and cancelled only if the
   * read finds this client's version.
   */
  async #holdWritten(versions: ReadonlyMap<Bytes, Version>): Promise<void> {
    const { context, database } = this.#session;
    const keys = Array.from(versions, ([name, version]) => {
      const storedKey = database.layout.storedKey(name);
      database.cluster.nearCache!.keepOnly(storedKey, version);
      this.#sendLater(storedKey, name, OWN_WRITE_MS, version);
      return context.trackedKeys.beginRead(storedKey, name, true)!;
    });
    const request = { keys: [...versions.keys()], needsValues: false, keysMax: LIMITS.batchOperationsMax };
    const rows = await database.read(request, {}).catch(() => undefined);
    for (const key of keys) {
      const version = rows?.items.get(key.name)?.position ?? null;
      if (rows !== undefined && key.state !== 'ended' && this.#due.get(key.storedKey)?.version === version) {
        this.#due.delete(key.storedKey);
        this.#hold(key.name, key);
      }
      context.trackedKeys.endRead(key);
    }
  }

  #hold(name: Bytes, key: TrackedKey | undefined): void {
    const { context, database } = this.#session;
    if (key === undefined || key.state === 'ended') {
      return this.#sendLater(database.layout.storedKey(name), name, 0);
    }
    context.trackedKeys.hold(key, this);
    this.#held.set(key.storedKey, { key, version: database.cluster.nearCache?.versionOf(key.storedKey) });
  }

  #mayWriteTracked(commands: readonly Argv[]): boolean {
    const { database, multi } = this.#session;
    // Outside MULTI, a blocking command runs on the primary, where its write can't be recorded.
    if (multi === undefined && commands.some((argv) => this.#hasFlag(argv, 'blocking'))) return false;
    const isWritingScript = (argv: Argv): boolean =>
      this.#hasFlag(argv, 'script_runner') && this.#hasFlag(argv, 'write');
    if (this.#tracksNext && commands.some(isWritingScript)) return true;
    const readNames = new Set(this.#tracksNext ? this.#keysOf(commands, 'readonly') : []);
    return this.#keysOf(commands, 'write').some((name) => {
      const storedKey = database.layout.storedKey(name);
      return readNames.has(name) || this.#held.has(storedKey) || this.#due.has(storedKey);
    });
  }

  #beginOwnWrite(): void {
    const { caller, context } = this.#session;
    const untilMs = context.clock.monotonicMs() + OWN_WRITE_MS;
    caller.recorder = new WriteRecorder();
    this.#ownWrite = { recorder: caller.recorder, untilMs, deferredKeys: new Set() };
  }

  /**
   * Drops the deferred invalidations that the client has caused itself, and schedules the others.
   * @returns the client's writes, or undefined if they were not recorded.
   */
  #endOwnWrite(): WriteRecorder['writes'] | undefined {
    if (this.#ownWrite === undefined) return undefined;
    const { caller, context } = this.#session;
    const { recorder, deferredKeys } = this.#ownWrite;
    this.#ownWrite = caller.recorder = undefined;
    for (const [storedKey, write] of recorder.writes) {
      if (hidesNoChange(write, this.#due.get(storedKey)?.version)) this.#due.delete(storedKey);
      const held = this.#held.get(storedKey);
      if (held === undefined || !hidesNoChange(write, held.version)) continue;
      this.#held.delete(storedKey);
      context.trackedKeys.release(held.key, this);
    }
    for (const storedKey of deferredKeys.union(recorder.writes)) {
      const due = this.#due.get(storedKey);
      if (due !== undefined) this.#sendLater(storedKey, due.name, 0);
    }
    return recorder.isAttached ? recorder.writes : undefined;
  }

  #sendLater(storedKey: string, name: Bytes, delayMs: number, version?: Version): void {
    const { clock } = this.#session.context;
    const earlier = this.#due.get(storedKey);
    const dueMs = Math.min(clock.monotonicMs() + delayMs, earlier?.dueMs ?? Infinity);
    const isKnown = earlier === undefined || earlier.version === version;
    this.#due.set(storedKey, { name, dueMs, version: isKnown ? version : undefined });
    this.#timer ??= clock.setTimer(SOON_MS, () => this.#sendDue());
  }

  #sendDue(): void {
    const { clock } = this.#session.context;
    const nowMs = clock.monotonicMs();
    const due = this.#mayOvertake ? [] : [...this.#due].filter(([, { dueMs }]) => dueMs <= nowMs);
    for (const [storedKey] of due) this.#due.delete(storedKey);
    this.#timer?.cancel();
    this.#timer = this.#due.size > 0 ? clock.setTimer(SOON_MS, () => this.#sendDue()) : undefined;
    if (due.length > 0) this.#send(due.map(([, { name }]) => name));
  }

  /** As in Redis, a RESP2 connection gets invalidations only as a subscribed REDIRECT target. */
  #send(keys: readonly Bytes[]): void {
    const names = keys.map(plainKey);
    const own = this.#session;
    const { connection, version, subscriber, id } = this.#target ?? own;
    if (this.#target !== undefined && connection.isEnding) {
      this.isRedirectBroken = true;
      if (own.version === 3) own.connection.pushAtOnce(encodePush(['tracking-redir-broken', id], 3));
    } else if (version === 3) connection.pushAtOnce(encodePush(['invalidate', names], 3));
    else if (this.#target !== undefined && subscriber.count > 0) {
      connection.pushAtOnce(encodePush(['message', INVALIDATION_CHANNEL, names], 2));
    }
  }

  /** Returns the stored keys that the write commands name. */
  #writtenKeysOf(commands: readonly Argv[]): string[] {
    return this.#keysOf(commands, 'write').map((name) => this.#session.database.layout.storedKey(name));
  }

  #keysOf(commands: readonly Argv[], flag: CommandFlag): Bytes[] {
    return keysAcrossDatabases(commands, this.#homeIndex, (argv) =>
      this.#hasFlag(argv, flag) ? keysOf(this.#commandOf(argv)!, argv) : [],
    ).map((key) => this.#qualified(key));
  }

  #qualified(key: Bytes): Bytes {
    return isQualified(key) ? key : keyOfDatabase(this.#homeIndex, key);
  }

  #hasFlag(argv: Argv, ...flags: readonly CommandFlag[]): boolean {
    const command = this.#commandOf(argv);
    return (
      command !== undefined && fitsArity(command, argv) && flags.some((flag) => command.flags.includes(flag))
    );
  }

  #commandOf(argv: Argv): CommandSpec | undefined {
    return this.#session.context.commands.get(nameOf(argv));
  }
}

/**
 * Returns whether the invalidation for a client's own write can be dropped without hiding another client's
 * change: the write ignored the old value, as SET does, or found the `version` that the client has cached.
 */
function hidesNoChange({ before }: RecordedWrite, version: Version | undefined): boolean {
  return before === ANY_VERSION || (before !== undefined && before === version);
}
