/** Tracks the reads of one connection, and sends their invalidations. ../near-cache/README.md has the rules. */
import type { Clock, Timer } from '../../env/time/clock.ts';
import {
  type CommandFlag,
  type CommandSpec,
  fitsArity,
  keysOf,
  nameOf,
} from '../../evaluator/commands/command.ts';
import type { Bytes, Reply, RespVersion } from '../../evaluator/resp/reply.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { Caller } from '../caller.ts';
import { type Subscriber, encodePush } from '../messages/subscriber.ts';
import type { KeyHolder, TrackedKey, TrackedKeys } from '../near-cache/tracked-keys.ts';
import type { Database } from '../store/database.ts';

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
  readonly multi: { readonly commands: readonly Words[] } | undefined;
}

export interface TrackingOptions {
  /** The id of the connection that gets the invalidations, or 0 if they go to this one. */
  readonly redirectId: number;
  readonly mode: 'optin' | 'optout' | undefined;
  readonly isNoLoop: boolean;
}

/** What a tracker knows of the commands that are running. */
export interface TrackedRun {
  /** These are the queued commands for an EXEC, and none for a command that is only queued. */
  readonly commands: readonly Words[];
  readonly isExec: boolean;
  /** As in Redis, a CLIENT command does not use up the choice of CLIENT CACHING. */
  readonly keepsChoice: boolean;
  /** This is undefined unless the commands are tracked. */
  readonly reads: Reads | undefined;
}

/** The keys that commands read, by their names. A key that no loan can cover is undefined. */
type Reads = Map<Bytes, TrackedKey | undefined>;

const INVALIDATION_CHANNEL = '__redis__:invalidate';
/** A key without a loan is invalidated within this time after its reply. */
const SOON_MS = 100;
/** NOLOOP holds an invalidation back for this long at most, while the client's own write runs. */
const OWN_WRITE_MS = 400;
const REPLACING_COMMANDS = new Set(['set', 'setex', 'psetex', 'mset', 'del', 'unlink']);

export class Tracker implements KeyHolder {
  /** This is undefined while tracking is off. */
  options: TrackingOptions | undefined;
  /** True after CLIENT CACHING, until the end of the next command or transaction. */
  hasCachingChoice = false;
  isRedirectBroken = false;
  readonly #session: TrackingSession;
  readonly #held = new Map<string, TrackedKey>();
  /** The invalidations that are still to be sent, by their stored keys. */
  readonly #due = new Map<string, { readonly name: Bytes; readonly dueMs: number }>();
  #timer: Timer | undefined;
  #target: TrackingSession | undefined;

  constructor(session: TrackingSession) {
    this.#session = session;
  }

  /** @param target is the session that `redirectId` names. */
  start(options: TrackingOptions, target: TrackingSession | undefined): void {
    this.options = options;
    this.#target = target;
    this.isRedirectBroken = false;
  }

  stop(): void {
    for (const key of this.#held.values()) this.#session.context.trackedKeys.release(key, this);
    this.#held.clear();
    this.#due.clear();
    this.options = this.#target = undefined;
    this.hasCachingChoice = this.isRedirectBroken = false;
  }

  /** Call this before the commands run, and `end` before their replies are sent. */
  begin(sent: readonly Words[]): TrackedRun {
    const { multi } = this.#session;
    const isExec = multi !== undefined && nameOf(sent[0]!) === 'exec';
    const commands = isExec ? multi.commands : multi === undefined ? sent : [];
    if (this.options?.isNoLoop === true) this.#muteOwnWrites(commands);
    const keepsChoice = this.options !== undefined && nameOf(sent[0]!) === 'client';
    return {
      commands,
      isExec,
      keepsChoice,
      reads: this.#tracksNext ? this.#beginReads(commands) : undefined,
    };
  }

  /** @param sentReplies is undefined if the commands have not run, and will run again. */
  end({ commands, isExec, keepsChoice, reads }: TrackedRun, sentReplies: Reply[] | undefined): void {
    const { context, caller, database, multi } = this.#session;
    const { trackedKeys } = context;
    const replies = isExec ? sentReplies!.find((reply) => Array.isArray(reply)) : sentReplies;
    if (trackedKeys.count > 0) trackedKeys.noteWrite(this.#writtenKeysOf(commands));
    if (this.options !== undefined && replies !== undefined) {
      if (this.options.isNoLoop) this.#dropOwnWrites(commands, replies);
      // A client that reads its own write must not find an earlier value in its cache.
      if (this.#due.size > 0 && commands.some((words) => this.#hasFlag(words, 'write'))) this.#sendDue();
      // A transaction may have turned tracking on.
      const lateNames = reads === undefined && this.#tracksNext ? this.#keysOf(commands, 'readonly') : [];
      for (const name of lateNames) this.#sendLater(database.layout.storedKey(name), name, 0);
      for (const [name, key] of reads ?? []) this.#hold(name, key);
    }
    reads?.forEach((key) => key && trackedKeys.endRead(key));
    caller.onScriptReads = undefined;
    if (multi === undefined && !keepsChoice) this.hasCachingChoice = false;
  }

  invalidate(keys: readonly TrackedKey[]): void {
    for (const { storedKey, name } of keys) {
      this.#held.delete(storedKey);
      if (this.#mayOvertake) this.#sendLater(storedKey, name, 0);
    }
    this.#send(keys.map(({ name }) => name));
  }

  get #tracksNext(): boolean {
    return this.options !== undefined && this.hasCachingChoice === (this.options.mode === 'optin');
  }

  /** True if a reply may still wait for its socket, while invalidations take another one. */
  get #mayOvertake(): boolean {
    return this.#target !== undefined && this.#session.connection.unsentBytes > 0;
  }

  #beginReads(commands: readonly Words[]): Reads {
    const { context, caller, database } = this.#session;
    const reads: Reads = new Map();
    // The primary evaluates what may write or wait, and a script may read past the near cache.
    const passesNearCache = !commands.some((words) =>
      this.#hasFlag(words, 'write', 'blocking', 'script_runner'),
    );
    for (const name of new Set(this.#keysOf(commands, 'readonly'))) {
      reads.set(name, context.trackedKeys.beginRead(database.layout.storedKey(name), name, passesNearCache));
    }
    caller.onScriptReads = (names) => {
      for (const name of names) if (!reads.has(name)) reads.set(name, undefined);
    };
    return reads;
  }

  #hold(name: Bytes, key: TrackedKey | undefined): void {
    const { context, database } = this.#session;
    if (key === undefined || key.state === 'ended') {
      return this.#sendLater(database.layout.storedKey(name), name, 0);
    }
    context.trackedKeys.hold(key, this);
    this.#held.set(key.storedKey, key);
  }

  /** A recall does not name its writer. So NOLOOP covers the writes that leave nothing of another client's change. */
  #muteOwnWrites(commands: readonly Words[]): void {
    for (const storedKey of this.#writtenKeysOf(commands.filter(replacesKeys))) {
      const key = this.#held.get(storedKey);
      if (key === undefined) continue;
      this.#held.delete(storedKey);
      this.#session.context.trackedKeys.release(key, this);
      this.#sendLater(storedKey, key.name, OWN_WRITE_MS);
    }
  }

  #dropOwnWrites(commands: readonly Words[], replies: readonly Reply[]): void {
    const done = commands.filter(
      (words, index) => replacesKeys(words) && hasReplacedAll(words, replies[index]!),
    );
    for (const storedKey of this.#writtenKeysOf(done)) this.#due.delete(storedKey);
  }

  #sendLater(storedKey: string, name: Bytes, delayMs: number): void {
    const { clock } = this.#session.context;
    const dueMs = Math.min(clock.monotonicMs() + delayMs, this.#due.get(storedKey)?.dueMs ?? Infinity);
    this.#due.set(storedKey, { name, dueMs });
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

  /** As in Redis, a connection in RESP2 gets invalidations only as a subscriber that another one redirects to. */
  #send(names: Bytes[]): void {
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

  /** Returns the stored keys that the writes among these commands name. */
  #writtenKeysOf(commands: readonly Words[]): string[] {
    return this.#keysOf(commands, 'write').map((name) => this.#session.database.layout.storedKey(name));
  }

  #keysOf(commands: readonly Words[], flag: 'readonly' | 'write'): Bytes[] {
    return commands.flatMap((words) =>
      this.#hasFlag(words, flag) ? keysOf(this.#commandOf(words)!, words) : [],
    );
  }

  #hasFlag(words: Words, ...flags: readonly CommandFlag[]): boolean {
    const command = this.#commandOf(words);
    return (
      command !== undefined && fitsArity(command, words) && flags.some((flag) => command.flags.includes(flag))
    );
  }

  #commandOf(words: Words): CommandSpec | undefined {
    return this.#session.context.commands.get(nameOf(words));
  }
}

function replacesKeys(words: Words): boolean {
  return REPLACING_COMMANDS.has(nameOf(words));
}

/** A SET that has written replies OK, and a DEL counts the keys that it has changed. */
function hasReplacedAll(words: Words, reply: Reply): boolean {
  if (typeof reply === 'number') return reply === words.length - 1;
  return typeof reply === 'object' && reply !== null && 'status' in reply;
}
