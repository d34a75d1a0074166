/** Serves one Redis client: reads its commands, runs them in their order, and writes the replies. */
import type { Socket } from 'node:net';
import { Broadcast } from '../../../base/async/broadcast.ts';
import { assert, messageOf } from '../../../base/errors.ts';
import { loggedMessage } from '../../../env/observe/logged-key.ts';
import { KIB, MIB } from '../../../base/limits.ts';
import type { Timer } from '../../../env/time/clock.ts';
import { Caller } from '../caller.ts';
import { nameOf } from '../../evaluator/commands/command.ts';
import { dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { type Argv, sizeOfArgv } from '../../evaluator/resp/argv.ts';
import { type Bytes, type Reply, encodeReply, isErrorReply } from '../../evaluator/resp/reply.ts';
import { executeCommand, executePipeline, joinsPipeline } from '../session/dispatch.ts';
import { type ConnectionControl, Session, type GatewayContext } from '../session/session.ts';
import { CommandInbox } from './command-inbox.ts';
import { type Phase, type PhaseEvent, nextPhase, readsInput, startsCommands } from './connection-phase.ts';
import { claimOf, hasGivenUp } from './half-close.ts';
import type { MemoryBudget, MemoryConsumer } from './memory-budget.ts';
import { ReplyOutbox } from './reply-outbox.ts';

export interface ConnectionDependencies extends GatewayContext {
  readonly timeoutMs: number;
  readonly budget: MemoryBudget;
}

const PIPELINE_COMMANDS_MAX = 512;
const PIPELINE_BYTES_MAX = MIB;
/** A connection that holds less than this keeps reading even when the memory budget is full. */
const SMALL_BYTES = 16 * KIB;
/**
 * A reply to a client that is gone causes a TCP reset. If none arrives within this time, a half-closed client
 * is taken to be reading.
 */
const RESET_MS_MAX = 400;
/** How long a client's commands may keep running after its socket has closed. */
const AFTER_CLOSE_MS = 1_000;
/** When the gateway closes a connection, the client gets this long to read the remaining replies. */
const LINGER_MS = 5_000;
/**
 * While draining, a connection closes when no command is likely to be on its way: after this much silence
 * following a reply, or after `LONG_IDLE_MS` if it was already idle.
 */
const AFTER_BURST_MS = 5;
const LONG_IDLE_MS = 1_000;
/** How long `endUnlessUsed` waits for input. */
const AFTER_REFUSAL_MS = 2_000;

export class Connection implements ConnectionControl, MemoryConsumer {
  readonly #socket: Socket;
  readonly #dependencies: ConnectionDependencies;
  readonly #session: Session;
  readonly #inbox = new CommandInbox();
  readonly #outbox: ReplyOutbox;
  readonly #relieved = new Broadcast();
  readonly #ended = Promise.withResolvers<void>();
  readonly #interruption = new AbortController();
  #phase: Phase = 'open';
  #isServing = false;
  #running: readonly Argv[] = [];
  /** The stack of pipeline halves that have yet to be retried (see `#execute`). */
  readonly #halves: (readonly Argv[])[] = [];
  #runningBytes = 0;
  /** The size of the rows that the running commands have read. */
  #rowBytes = 0;
  /** When the running commands started, or the connection became idle. */
  #startedMs: number;
  /** When the first reply after a half-close was sent. */
  #halfClosedReplyMs: number | undefined;
  /** Each callback sends a message that `holdMessages` has delayed. */
  #heldMessages: (() => void)[] | undefined;
  #heldMessageBytes = 0;
  #drainTimer: Timer | undefined;
  #silenceTimer: Timer | undefined;

  constructor(socket: Socket, id: number, dependencies: ConnectionDependencies) {
    this.#socket = socket;
    this.#dependencies = dependencies;
    this.#outbox = new ReplyOutbox(socket);
    this.#startedMs = dependencies.clock.monotonicMs();
    const caller = new Caller(dependencies.clock, dependencies.timeoutMs, (bytes) => {
      this.#rowBytes = bytes;
      this.#account();
    });
    this.#session = new Session(dependencies, id, caller, this);
    dependencies.budget.add(this);
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('drain', () => this.resume());
    socket.on('end', () => this.#onInputEnd());
    socket.on('close', () => this.#onClose());
    // Ignore socket errors: a client may vanish at any time, and the `close` handler then cleans up.
    socket.on('error', () => {});
  }

  get session(): Session {
    return this.#session;
  }

  get addresses(): ConnectionControl['addresses'] {
    const { remoteAddress, remotePort, localAddress, localPort } = this.#socket;
    return { remote: addressOf(remoteAddress, remotePort), local: addressOf(localAddress, localPort) };
  }

  /** Resolves when the socket is closed, and no command runs any more. */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  get isEnding(): boolean {
    return !startsCommands(this.#phase);
  }

  get interrupted(): AbortSignal {
    return this.#interruption.signal;
  }

  get hasMoreInput(): boolean {
    return this.#inbox.heldBytes > 0;
  }

  get unsentBytes(): number {
    return this.#outbox.heldBytes + this.#heldMessageBytes;
  }

  holdMessages(): void {
    this.#heldMessages ??= [];
  }

  push(encoded: Bytes): void {
    if (this.#heldMessages === undefined) return this.pushAtOnce(encoded);
    this.#heldMessages.push(() => this.pushAtOnce(encoded));
    this.#heldMessageBytes += encoded.length;
  }

  pushAtOnce(encoded: Bytes): void {
    this.#send([{ encoded }]);
  }

  pushShared(encoded: Buffer, onSent: () => void): void {
    if (this.#heldMessages !== undefined) {
      return void this.#heldMessages.push(() => this.pushShared(encoded, onSent));
    }
    if (!this.#socket.writable) return onSent();
    this.#dependencies.stats.counts.sentBytes += encoded.length;
    this.#outbox.sendShared(encoded, onSent);
  }

  /** Closes the connection once it is idle, so that the client's pool can discard it without a failure. */
  drain(): void {
    this.#apply('drain');
    this.#endIfQuietIn(this.#startedMs + LONG_IDLE_MS - this.#dependencies.clock.monotonicMs());
  }

  /** Closes the connection once the running commands have finished. */
  end(): void {
    this.#socket.once('finish', () => this.#socket.destroy());
    this.quit();
  }

  /** Like `end`, but gives the client time to close its own side. */
  quit(): void {
    this.#apply('end');
    void this.#serve();
  }

  endUnlessUsed(refusal: string): void {
    if (this.hasMoreInput) return;
    this.#silenceTimer = this.#dependencies.clock.setTimer(AFTER_REFUSAL_MS, () => {
      if (!readsInput(this.#phase)) return;
      this.#dependencies.warn(
        `closed a connection that stayed silent after its EXEC was refused: ${loggedMessage(refusal)}`,
      );
      this.end();
    });
  }

  /** Fails the running commands, and closes the connection after sending their error replies. */
  abandon(): void {
    this.#apply('abandon');
    this.end();
  }

  resume(): void {
    this.#account();
    this.#relieved.fire();
  }

  evict(reason: string): void {
    this.#dependencies.stats.counts.evictedConnections += 1;
    this.#dependencies.warn(`closed a connection: ${reason}`);
    // A client that still reads gets error replies first. Without them it might resend its commands, and they
    // would run twice.
    if (this.#socket.writableNeedDrain) this.#socket.destroy();
    this.abandon();
  }

  #apply(event: PhaseEvent): void {
    const before = this.#phase;
    this.#phase = nextPhase(before, event);
    if (before === 'open') this.#interruption.abort(event);
    if (this.#phase === before || (this.#phase !== 'abandoned' && this.#phase !== 'closed')) return;
    this.#session.caller.hangUp();
    this.#dependencies.queue.release(this.#session.caller);
    if (this.#phase !== 'closed') return;
    assert(!this.#isServing, 'a connection closes after its last command');
    this.#dependencies.subscriptions.forget(this.#session.subscriber);
    this.#session.tracker.stop();
    this.#dependencies.budget.remove(this);
    this.#ended.resolve();
  }

  #receive(chunk: Buffer): void {
    if (!readsInput(this.#phase)) return;
    this.#silenceTimer?.cancel();
    this.#dependencies.stats.counts.receivedBytes += chunk.length;
    this.#inbox.push(chunk.toString('latin1'), this.#dependencies.clock.monotonicMs());
    void this.#serve();
    this.#account();
  }

  #onInputEnd(): void {
    // Both `end` and `close` lead here. The second call would overstate the client's wait, and could mistake
    // it for a timeout.
    if (this.#phase === 'half-closed') return;
    this.#apply('half-close');
    if (!this.#isServing) return void this.#serve();
    const closedMs = this.#dependencies.clock.monotonicMs();
    if (hasGivenUp({ lastInputMs: this.#inbox.lastInputMs, startedMs: this.#startedMs, closedMs })) {
      this.#apply('abandon');
    } else if (this.#phase !== 'abandoned') {
      this.#setPlaceholder();
    }
  }

  #onClose(): void {
    this.#onInputEnd();
    this.resume();
    if (!this.#isServing) return this.#finish();
    this.#dependencies.clock.setTimer(AFTER_CLOSE_MS, () => {
      if (!this.#isServing) return;
      this.#dependencies.warn('dropped the commands of a client that left without waiting for them');
      this.#apply('abandon');
    });
  }

  /** Makes later writes wait for this half-closed connection's unfinished writes to the same keys. */
  #setPlaceholder(): void {
    const { caller, multi } = this.#session;
    const databaseIndex = this.#session.databaseIndexAfterExec ?? this.#session.databaseIndex;
    const unread = this.isEnding ? [] : this.#inbox.peekAll(GATEWAY_LIMITS.commandBytesMax);
    const waiting = [...this.#halves.flat(), ...(multi?.commands ?? []), ...unread];
    const claim = claimOf({ running: this.#running, waiting, databaseIndex }, this.#dependencies.databases);
    if (claim !== undefined) this.#dependencies.queue.setPlaceholder(caller, claim);
  }

  #releaseKeysIfRead(): void {
    const { clock, queue } = this.#dependencies;
    this.#halfClosedReplyMs ??= clock.monotonicMs();
    if (clock.monotonicMs() - this.#halfClosedReplyMs < RESET_MS_MAX) return;
    clock.defer(() => {
      if (!this.#socket.destroyed) queue.release(this.#session.caller);
    });
  }

  async #serve(): Promise<void> {
    if (this.#isServing) return;
    this.#isServing = true;
    try {
      for (let commands = this.#take(); commands.length > 0; commands = this.#halves.pop() ?? this.#take()) {
        await this.#execute(commands);
      }
      if (this.#inbox.error !== undefined && !this.isEnding) this.#fail(this.#inbox.error.message);
    } catch (error) {
      this.#fail(`ERR outcome-unknown: the gateway has failed: ${messageOf(error)}`);
    }
    this.#isServing = false;
    this.#account();
    if (!readsInput(this.#phase)) this.#finish();
    else if (this.#phase === 'draining') this.#endIfQuietIn(AFTER_BURST_MS);
  }

  /** Takes the next command, if any, and the pipelined commands that can share its transaction. */
  #take(): readonly Argv[] {
    const session = this.#session;
    const { commandBytesMax, commandBytesBeforeAuthMax } = GATEWAY_LIMITS;
    const bytesMax = session.isAuthenticated ? commandBytesMax : commandBytesBeforeAuthMax;
    const commands: Argv[] = [];
    let scriptCount = 0;
    this.#runningBytes = 0;
    while (
      !this.isEnding &&
      scriptCount < GATEWAY_LIMITS.scriptsMax &&
      commands.length < PIPELINE_COMMANDS_MAX &&
      this.#runningBytes < PIPELINE_BYTES_MAX
    ) {
      const next = this.#inbox.peek(bytesMax);
      if (next === undefined) break;
      const joins = joinsPipeline(session, next.argv);
      if (!joins && commands.length > 0) break;
      if (commands.length === 0) session.caller.noteArrival(next.arrivalMs);
      commands.push(this.#inbox.take());
      this.#runningBytes += sizeOfArgv(next.argv);
      if (!joins) break;
      if (dataCommandOf(next.argv).flags.includes('script_runner')) scriptCount += 1;
    }
    this.#startedMs = this.#dependencies.clock.monotonicMs();
    this.#running = commands;
    if (session.multi !== undefined && commands.some((argv) => nameOf(argv) === 'exec')) {
      this.#running = session.multi.commands;
      this.#runningBytes = session.multi.bytes;
    }
    return commands;
  }

  /**
   * Runs commands and sends their replies. One command can fail a whole pipeline, so a pipeline that fails
   * without writing is retried in halves.
   */
  async #execute(commands: readonly Argv[]): Promise<void> {
    const session = this.#session;
    const { budget, clock } = this.#dependencies;
    // Many clients send a whole pipeline before they read, so pausing for a full socket alone could deadlock.
    while (budget.isFull && this.#socket.writableNeedDrain) await this.#relieved.next();
    const startMs = clock.monotonicMs();
    const lastName = nameOf(commands.at(-1)!);
    if (this.#dependencies.commands.has(lastName)) session.noteCommand(lastName, startMs);
    const run = session.tracker.begin(commands);
    const replies =
      commands.length === 1
        ? [await executeCommand(session, commands[0]!)]
        : await executePipeline(session, commands);
    session.tracker.end(run, replies);
    if (replies === undefined) {
      this.#halves.push(commands.slice(commands.length >> 1), commands.slice(0, commands.length >> 1));
      if (this.#phase === 'half-closed') this.#setPlaceholder();
      return;
    }
    this.#rowBytes = 0;
    this.#send(replies);
    this.#releaseMessages();
    this.#count(commands, replies, clock.monotonicMs() - startMs);
  }

  #releaseMessages(): void {
    const held = this.#heldMessages;
    if (held === undefined) return;
    this.#heldMessages = undefined;
    this.#heldMessageBytes = 0;
    for (const send of held) send();
  }

  #send(replies: readonly Reply[]): void {
    if (!this.#socket.writable) return;
    if (this.#outbox.backlogBytes > GATEWAY_LIMITS.outputBytesMax) {
      return this.evict(`its client has not read ${GATEWAY_LIMITS.outputBytesMax} bytes of replies`);
    }
    const encoded = replies.map((reply) => encodeReply(reply, this.#session.version)).join('');
    this.#dependencies.stats.counts.sentBytes += encoded.length;
    if (encoded !== '') this.#outbox.send(encoded);
    if (this.#phase === 'half-closed') this.#releaseKeysIfRead();
    this.#account();
  }

  #count(commands: readonly Argv[], replies: readonly Reply[], durationMs: number): void {
    const { stats, commands: known } = this.#dependencies;
    for (const [index, argv] of commands.entries()) {
      const name = nameOf(argv);
      const hasFailed = isErrorReply(replies[index]!);
      if (hasFailed) stats.counts.errorReplies += 1;
      if (known.has(name)) stats.noteCall(name, durationMs / commands.length, hasFailed);
    }
  }

  /** Reports this connection's memory use to the budget, and pauses or resumes reading from the socket. */
  #account(): void {
    const { budget } = this.#dependencies;
    const inputBytes = this.#inbox.heldBytes;
    const workBytes = this.#runningBytes + this.#rowBytes + this.#session.heldBytes;
    const bytes = inputBytes + workBytes + this.#outbox.heldBytes;
    budget.note(this, bytes);
    const isFarAhead = this.#isServing && inputBytes > GATEWAY_LIMITS.readAheadBytes;
    if (isFarAhead || (budget.isFull && bytes > SMALL_BYTES)) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }

  #endIfQuietIn(delayMs: number): void {
    this.#drainTimer?.cancel();
    this.#drainTimer = this.#dependencies.clock.setTimer(delayMs, () =>
      // Let the event loop deliver any input that has already arrived before checking for idleness.
      this.#dependencies.clock.defer(() => {
        if (!this.#isServing && !this.hasMoreInput && !this.#session.isInTransaction) this.end();
      }),
    );
  }

  #fail(error: string): void {
    this.#send([{ error }]);
    this.#halves.length = 0;
    this.#apply('end');
    this.#dependencies.warn(`closed a connection: ${loggedMessage(error)}`);
  }

  #finish(): void {
    this.#dependencies.queue.release(this.#session.caller);
    if (this.#socket.destroyed) this.#apply('close');
    if (!this.#socket.writable) return;
    this.#outbox.flush();
    const linger = this.#dependencies.clock.setTimer(LINGER_MS, () => this.#socket.destroy());
    this.#socket.end().once('close', () => linger.cancel());
  }
}

/** A Unix socket has neither a host nor a port. */
function addressOf(host = 'unix', port = 0): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
