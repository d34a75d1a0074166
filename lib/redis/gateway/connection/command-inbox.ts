/** Buffers a client's input until its commands run, and remembers when each command arrived. */
import { CommandParser } from './command-parser.ts';
import { type Argv, sizeOfArgv } from '../../evaluator/resp/argv.ts';
import { type Bytes, ReplyError } from '../../evaluator/resp/reply.ts';

export interface ArrivedCommand {
  readonly argv: Argv;
  readonly arrivalMs: number;
}

/** A TLS handshake begins with these bytes. */
const TLS_HELLO = '\x16\x03';
/** Charged for each chunk, so that many tiny chunks can't bypass the memory limit. */
const CHUNK_BYTES = 64;

export class CommandInbox {
  /** The protocol error that follows the last valid command in the input, if any. */
  error: ReplyError | undefined;
  lastInputMs = 0;
  readonly #parser = new CommandParser();
  readonly #chunks: { readonly text: Bytes; readonly arrivalMs: number }[] = [];
  /** In reverse order: the next command is last. */
  readonly #parsed: ArrivedCommand[] = [];
  #queuedBytes = 0;
  /** The arrival time of the last chunk that was passed to the parser. */
  #arrivalMs = 0;
  #isNew = true;

  get heldBytes(): number {
    return this.#queuedBytes + this.#parser.heldBytes;
  }

  push(text: Bytes, arrivalMs: number): void {
    if (this.#isNew && text.startsWith(TLS_HELLO)) {
      this.error = new ReplyError(
        'ERR the client speaks TLS, but this port does not: use redis://, or give the gateway a certificate',
      );
    }
    this.#isNew = false;
    this.lastInputMs = arrivalMs;
    this.#chunks.push({ text, arrivalMs });
    this.#queuedBytes += text.length + CHUNK_BYTES;
  }

  /** Returns the next command without removing it, or undefined if no complete command has arrived. */
  peek(commandBytesMax: number): ArrivedCommand | undefined {
    if (this.#parsed.length === 0) this.#parseNext(commandBytesMax);
    return this.#parsed.at(-1);
  }

  /** Removes and returns the command that `peek` has returned. */
  take(): Argv {
    const { argv } = this.#parsed.pop()!;
    this.#queuedBytes -= sizeOfArgv(argv);
    return argv;
  }

  /** Returns all complete commands without removing them. */
  peekAll(commandBytesMax: number): readonly Argv[] {
    this.#parsed.reverse();
    while (this.#parseNext(commandBytesMax));
    const commands = this.#parsed.map(({ argv }) => argv);
    this.#parsed.reverse();
    return commands;
  }

  /**
   * Parses one more command, and returns whether there was one. A protocol error is stored instead of thrown,
   * because the commands before it must still run.
   */
  #parseNext(commandBytesMax: number): boolean {
    if (this.error !== undefined) return false;
    try {
      let argv = this.#parser.next(commandBytesMax);
      while (argv === undefined && this.#feedParser()) argv = this.#parser.next(commandBytesMax);
      if (argv === undefined) return false;
      // Reject HTTP: a malicious web page can POST to a local port, and its body would run as inline
      // commands.
      if (/^(post|host:)$/i.test(argv[0]!)) {
        throw new ReplyError("ERR this port speaks Redis' protocol, not HTTP");
      }
      this.#parsed.push({ argv, arrivalMs: this.#arrivalMs });
      this.#queuedBytes += sizeOfArgv(argv);
      return true;
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error;
      this.error = error;
      return false;
    }
  }

  #feedParser(): boolean {
    const chunk = this.#chunks.shift();
    if (chunk === undefined) return false;
    this.#queuedBytes -= chunk.text.length + CHUNK_BYTES;
    this.#arrivalMs = chunk.arrivalMs;
    this.#parser.push(chunk.text);
    return true;
  }
}
