/** Serves one client: reads its commands, runs them in their order, and writes the replies. */
import type { Socket } from 'node:net';
import { messageOf } from '../../base/errors.ts';
import { OutcomeUnknown } from '../../client/index.ts';
import { MIB } from '../../base/limits.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { type Words, CommandParser, sizeOfWords } from '../resp/command-parser.ts';
import { type Bytes, type Reply, ReplyError, encodeReply } from '../resp/reply.ts';
import type { Session } from './session.ts';
import { executeCommand, executePipeline, joinsPipeline } from './dispatch.ts';

/** While a command runs, the connection reads at most this far ahead. */
const READ_AHEAD_BYTES = MIB;
const PIPELINE_COMMANDS_MAX = 512;
const PIPELINE_BYTES_MAX = MIB;
/** A client gets this long to read the last replies of a connection that the gateway ends. */
const LINGER_MS = 5_000;

export class Connection {
  readonly #socket: Socket;
  readonly #session: Session;
  readonly #parser = new CommandParser();
  /** What the parser has given beyond the end of the last pipeline. */
  #lookahead: Words | ReplyError | undefined;
  #isServing = false;
  /** The replies that wait for a full socket. The socket would keep a costly record for each small write. */
  readonly #backlog: Bytes[] = [];
  #backlogBytes = 0;

  constructor(socket: Socket, session: Session) {
    this.#socket = socket;
    this.#session = session;
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('drain', () => this.#flush());
    socket.on('end', () => void this.#serve());
    // A client may vanish at any time. Its socket then closes by itself.
    socket.on('error', () => {});
  }

  /** Ends the connection after the command that is running. */
  end(): void {
    this.#session.isEnding = true;
    this.#socket.once('finish', () => this.#socket.destroy());
    void this.#serve();
  }

  #receive(chunk: Buffer): void {
    if (this.#session.isEnding) return;
    this.#parser.push(chunk.toString('latin1'));
    if (this.#isServing && this.#parser.unreadBytes > READ_AHEAD_BYTES) this.#socket.pause();
    void this.#serve();
  }

  async #serve(): Promise<void> {
    if (this.#isServing) return;
    this.#isServing = true;
    const session = this.#session;
    try {
      for (let commands = this.#take(); commands.length > 0; commands = this.#take()) {
        await this.#execute(commands);
      }
    } catch (error) {
      // An error reply would say that a write has not happened. A closed connection leaves that open.
      if (error instanceof ReplyError) this.#send({ error: error.message });
      this.#giveUp(error instanceof OutcomeUnknown ? 'the outcome of a write is unknown' : messageOf(error));
    }
    this.#isServing = false;
    this.#socket.resume();
    if (!session.isEnding && !this.#socket.readableEnded) return;
    this.#flush();
    const linger = session.shared.clock.setTimer(LINGER_MS, () => this.#socket.destroy());
    this.#socket.end().once('close', () => linger.cancel());
  }

  /** Returns the next command with those that can run together with it, or nothing if there is none. */
  #take(): readonly Words[] {
    if (this.#session.isEnding) return [];
    const first = this.#lookahead ?? this.#parse();
    this.#lookahead = undefined;
    if (first instanceof ReplyError) throw first;
    if (first === undefined) return [];
    const commands = [first];
    if (!joinsPipeline(this.#session, first)) return commands;
    for (
      let bytes = sizeOfWords(first);
      bytes < PIPELINE_BYTES_MAX && commands.length < PIPELINE_COMMANDS_MAX;
    ) {
      const next = this.#parse();
      if (next === undefined || next instanceof ReplyError || !joinsPipeline(this.#session, next)) {
        this.#lookahead = next;
        break;
      }
      commands.push(next);
      bytes += sizeOfWords(next);
    }
    return commands;
  }

  /** Returns the parser's error instead of throwing it, because the commands before it still have to run. */
  #parse(): Words | ReplyError | undefined {
    const { commandBytesMax, commandBytesBeforeAuthMax } = GATEWAY_LIMITS;
    try {
      const words = this.#parser.next(
        this.#session.isAuthenticated ? commandBytesMax : commandBytesBeforeAuthMax,
      );
      // A web page can post to a local port, and the lines of its body would pass for commands.
      const isHttp = words !== undefined && /^(post|host:)$/i.test(words[0]!);
      return isHttp ? new ReplyError("ERR this port speaks Redis' protocol, not HTTP") : words;
    } catch (error) {
      if (error instanceof ReplyError) return error;
      throw error;
    }
  }

  async #execute(commands: readonly Words[]): Promise<void> {
    const session = this.#session;
    const replies = commands.length > 1 ? await executePipeline(session, commands) : undefined;
    if (replies !== undefined) return this.#send(...replies);
    for (const words of commands) {
      if (!session.isEnding) this.#send(await executeCommand(session, words));
    }
  }

  /** Many clients send a whole pipeline before they read, so a full socket must not stop the commands. */
  #send(...replies: readonly Reply[]): void {
    const socket = this.#socket;
    if (!socket.writable) return;
    if (this.#backlogBytes > GATEWAY_LIMITS.outputBytesMax) {
      this.#giveUp(`its client has not read ${GATEWAY_LIMITS.outputBytesMax} bytes of replies`);
      socket.destroy();
      return;
    }
    const encoded = replies.map((reply) => encodeReply(reply, this.#session.version));
    this.#backlog.push(...encoded);
    this.#backlogBytes += sizeOfWords(encoded);
    if (!socket.writableNeedDrain) this.#flush();
  }

  #flush(): void {
    this.#backlogBytes = 0;
    if (this.#backlog.length > 0) this.#socket.write(this.#backlog.splice(0).join(''), 'latin1');
  }

  #giveUp(reason: string): void {
    this.#session.isEnding = true;
    this.#session.shared.warnOnce(`closed a connection: ${reason}`);
  }
}
