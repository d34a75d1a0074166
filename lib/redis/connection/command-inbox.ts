/** Holds what a client has sent until it runs, and remembers when each command arrived. */
import { CommandParser } from './command-parser.ts';
import { type Words, sizeOfWords } from '../../evaluator/resp/words.ts';
import { type Bytes, ReplyError } from '../../evaluator/resp/reply.ts';

export interface ArrivedCommand {
  readonly words: Words;
  readonly arrivalMs: number;
}

/** A TLS record of the handshake begins with these bytes. */
const TLS_HELLO = '\x16\x03';
/** Each chunk counts this much on top of its length, so that tiny chunks can't fill the memory. */
const CHUNK_BYTES = 64;

export class CommandInbox {
  /** What is wrong with the input after the last valid command. */
  error: ReplyError | undefined;
  /** When the latest chunk arrived. */
  lastInputMs = 0;
  readonly #parser = new CommandParser();
  readonly #chunks: { readonly text: Bytes; readonly arrivalMs: number }[] = [];
  /** The commands that are parsed, with the next one last. */
  readonly #parsed: ArrivedCommand[] = [];
  #queuedBytes = 0;
  /** When the latest chunk in the parser arrived. */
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

  /** Returns the next command without taking it, or undefined if none is complete. */
  peek(commandBytesMax: number): ArrivedCommand | undefined {
    if (this.#parsed.length === 0) this.#parseNext(commandBytesMax);
    return this.#parsed.at(-1);
  }

  /** Takes the command that `peek` has returned. */
  take(): Words {
    const { words } = this.#parsed.pop()!;
    this.#queuedBytes -= sizeOfWords(words);
    return words;
  }

  /** Returns all complete commands without taking them. */
  peekAll(commandBytesMax: number): readonly Words[] {
    this.#parsed.reverse();
    while (this.#parseNext(commandBytesMax));
    const commands = this.#parsed.map(({ words }) => words);
    this.#parsed.reverse();
    return commands;
  }

  /** Returns whether there was another command. An error is kept, because the commands before it still run. */
  #parseNext(commandBytesMax: number): boolean {
    if (this.error !== undefined) return false;
    try {
      let words = this.#parser.next(commandBytesMax);
      while (words === undefined && this.#feedParser()) words = this.#parser.next(commandBytesMax);
      if (words === undefined) return false;
      // A web page can post to a local port, and the lines of its body would pass for commands.
      if (/^(post|host:)$/i.test(words[0]!)) {
        throw new ReplyError("ERR this port speaks Redis' protocol, not HTTP");
      }
      this.#parsed.push({ words, arrivalMs: this.#arrivalMs });
      this.#queuedBytes += sizeOfWords(words);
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
