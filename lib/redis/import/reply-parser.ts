/** Parses what a Redis server sends: RESP2, and the types of RESP3 that client tracking needs. */
import { KIB } from '../../base/limits.ts';

/** An error reply of the server. The connection is still usable. */
export class RedisRefusal {
  readonly message: string;

  constructor(message: string) {
    // Redis quotes the arguments of a command that it does not know, and those of AUTH are secret.
    this.message = message.replace(/,? with args beginning with[^]*/, '');
  }
}

export interface ReplyHandlers {
  /**
   * A string arrives with one character per byte, and a map as an array of its keys and values.
   * A verbatim string keeps its prefix, such as `txt:`.
   */
  readonly onReply: (reply: unknown) => void;
  readonly onPush: (message: readonly unknown[]) => void;
}

interface OpenArray {
  readonly items: unknown[];
  readonly count: number;
  readonly isPush: boolean;
}

const LINE_BYTES_MAX = 64 * KIB;
const CARRIAGE_RETURN = 0x0d;
const MINUS = 0x2d;
const ZERO = 0x30;

export class ReplyParser {
  readonly #handlers: ReplyHandlers;
  /** The innermost array comes last. */
  readonly #arrays: OpenArray[] = [];
  /** The start of an incomplete element. Its chunks are joined only once they have `#neededBytes`. */
  #chunks: Buffer[] = [];
  #heldBytes = 0;
  #neededBytes = 0;

  constructor(handlers: ReplyHandlers) {
    this.#handlers = handlers;
  }

  /** @throws Error if the input is not RESP. The parser is useless afterwards. */
  push(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#heldBytes < this.#neededBytes) return;
    const input = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    let start = 0;
    let end = 0;
    while (start < input.length && (end = this.#parseElement(input, start)) <= input.length) start = end;
    this.#chunks = start < input.length ? [input.subarray(start)] : [];
    this.#heldBytes = input.length - start;
    this.#neededBytes = end - start;
  }

  /** Returns the element's end. If that lies behind the input, it is a lower bound, and nothing was consumed. */
  #parseElement(input: Buffer, start: number): number {
    let lineEnd = start + 1;
    while (lineEnd < input.length && input[lineEnd] !== CARRIAGE_RETURN) lineEnd += 1;
    if (lineEnd - start > LINE_BYTES_MAX) throw notResp();
    const next = lineEnd + 2;
    if (next > input.length) return input.length + 1;
    const type = String.fromCharCode(input[start]!);
    switch (type) {
      case '+':
        this.#take(input.toString('latin1', start + 1, lineEnd));
        return next;
      case '-':
        this.#take(new RedisRefusal(input.toString('utf8', start + 1, lineEnd)));
        return next;
      case ':':
        this.#take(integerIn(input, start + 1, lineEnd));
        return next;
      case '_':
        this.#take(null);
        return next;
      case '$':
      case '=': {
        const length = integerIn(input, start + 1, lineEnd);
        const end = length < 0 ? next : next + length + 2;
        if (end <= input.length) this.#take(length < 0 ? null : input.toString('latin1', next, end - 2));
        return end;
      }
      case '*':
      case '%':
      case '>': {
        const count = integerIn(input, start + 1, lineEnd) * (type === '%' ? 2 : 1);
        if (count > 0) this.#arrays.push({ items: [], count, isPush: type === '>' });
        else this.#take(count === 0 ? [] : null);
        return next;
      }
      default:
        throw notResp();
    }
  }

  #take(value: unknown): void {
    const array = this.#arrays.at(-1);
    if (array === undefined) return this.#handlers.onReply(value);
    if (array.items.push(value) < array.count) return;
    this.#arrays.pop();
    if (array.isPush) this.#handlers.onPush(array.items);
    else this.#take(array.items);
  }
}

function integerIn(input: Buffer, start: number, end: number): number {
  if (input[start] === MINUS) return -integerIn(input, start + 1, end);
  let number = 0;
  for (let at = start; at < end; at += 1) {
    const digit = input[at]! - ZERO;
    if (digit < 0 || digit > 9) throw notResp();
    number = 10 * number + digit;
  }
  return number;
}

function notResp(): Error {
  return new Error('it does not speak the protocol of Redis');
}
