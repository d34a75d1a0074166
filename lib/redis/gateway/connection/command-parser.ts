/** Parses a connection's input into commands: RESP arrays of bulk strings, or inline commands. */
import { LIMITS } from '../../../base/limits.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { type Bytes, ReplyError } from '../../evaluator/resp/reply.ts';
import { ARGUMENT_BYTES, type Argv } from '../../evaluator/resp/argv.ts';

const HEADER_DIGITS_MAX = 9;
const ZERO = '0'.charCodeAt(0);
const INLINE_ARGUMENT = /"((?:[^"\\]|\\.)*)"(?=[ \t]|$)|'([^']*)'(?=[ \t]|$)|[^ \t]+/g;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

export class CommandParser {
  #input: Bytes = '';
  #argv: Bytes[] = [];
  #missingCount = 0;
  #commandBytes = 0;
  /** The length of the current argument, once its bulk string header has been parsed. */
  #argumentLength: number | undefined;

  /** The size of the unparsed input, plus the arguments parsed so far of an incomplete command. */
  get heldBytes(): number {
    if (this.#missingCount <= 0) return this.#input.length;
    const announcedBytes = this.#missingCount * ARGUMENT_BYTES + (this.#argumentLength ?? 0);
    return this.#input.length + this.#commandBytes - announcedBytes;
  }

  push(chunk: Bytes): void {
    this.#input += chunk;
  }

  /**
   * Returns the next command, or undefined if it is not complete yet.
   * @throws ReplyError if the input is invalid. The parser is useless afterwards.
   */
  next(commandBytesMax: number): Argv | undefined {
    while (this.#missingCount <= 0) {
      const count = this.#takePlainHeader('*');
      if (count !== undefined) {
        this.#beginArray(count, commandBytesMax);
        continue;
      }
      const line = this.#takeLine();
      if (line === undefined) return undefined;
      if (line.startsWith('*')) {
        this.#beginArray(/^\*-?\d+$/.test(line) ? Number(line.slice(1)) : Infinity, commandBytesMax);
      } else {
        const argv = inlineArgv(line);
        if (argv.length > 0) return argv;
      }
    }
    for (; this.#missingCount > 0; this.#missingCount -= 1) {
      const arg = this.#takeArgument(commandBytesMax);
      if (arg === undefined) return undefined;
      this.#argv.push(arg);
    }
    return this.#argv.splice(0);
  }

  #beginArray(count: number, commandBytesMax: number): void {
    if (count * ARGUMENT_BYTES > commandBytesMax) throw protocolError('invalid multibulk length');
    this.#missingCount = count;
    this.#commandBytes = count * ARGUMENT_BYTES;
  }

  #takeArgument(commandBytesMax: number): Bytes | undefined {
    this.#argumentLength ??= this.#takeLength(commandBytesMax);
    const length = this.#argumentLength;
    if (length === undefined || this.#input.length < length + 2) return undefined;
    if (!this.#input.startsWith('\r\n', length)) throw protocolError('invalid CRLF in request');
    const arg = this.#input.slice(0, length);
    this.#input = this.#input.slice(length + 2);
    this.#argumentLength = undefined;
    return arg;
  }

  #takeLength(commandBytesMax: number): number | undefined {
    const length = this.#takePlainHeader('$') ?? this.#takeUnusualLength();
    if (length === undefined) return undefined;
    if (length > LIMITS.valueBytesMax) {
      throw protocolError(`invalid bulk length, expected 0 to ${LIMITS.valueBytesMax}`);
    }
    this.#commandBytes += length;
    if (this.#commandBytes > commandBytesMax) {
      throw protocolError(`the command has more than ${commandBytesMax} bytes`);
    }
    return length;
  }

  /**
   * Parses a length that `#takePlainHeader` could not. Returns undefined if it is incomplete, and Infinity,
   * which the caller rejects, if it is malformed.
   */
  #takeUnusualLength(): number | undefined {
    const line = this.#takeLine();
    if (line === undefined) return undefined;
    if (!line.startsWith('$')) throw protocolError(`expected '$', got '${line.slice(0, 1)}'`);
    return /^\$\d+$/.test(line) ? Number(line.slice(1)) : Infinity;
  }

  /** The fast path for a header of a few digits. For other input, it consumes nothing. */
  #takePlainHeader(mark: '*' | '$'): number | undefined {
    const input = this.#input;
    if (input[0] !== mark) return undefined;
    let number = 0;
    let end = 1;
    for (; end < input.length && end <= HEADER_DIGITS_MAX; end += 1) {
      const digit = input.charCodeAt(end) - ZERO;
      if (digit < 0 || digit > 9) break;
      number = 10 * number + digit;
    }
    if (end === 1 || !input.startsWith('\r\n', end)) return undefined;
    this.#input = input.slice(end + 2);
    return number;
  }

  #takeLine(): Bytes | undefined {
    const end = this.#input.indexOf('\n');
    if ((end < 0 ? this.#input.length : end) > GATEWAY_LIMITS.lineBytesMax) {
      throw protocolError('too big inline request');
    }
    if (end < 0) return undefined;
    const line = this.#input.slice(0, this.#input[end - 1] === '\r' ? end - 1 : end);
    this.#input = this.#input.slice(end + 1);
    return line;
  }
}

function inlineArgv(line: Bytes): Argv {
  return Array.from(line.matchAll(INLINE_ARGUMENT), ([arg, escaped, quoted]) => {
    if (escaped !== undefined) return escaped.replaceAll(/\\(x[\da-fA-F]{2}|.)/g, unescaped);
    if (quoted === undefined && /["']/.test(arg)) throw protocolError('unbalanced quotes in request');
    return quoted ?? arg;
  });
}

function unescaped(_escape: string, code: string): Bytes {
  return code.length > 1 ? String.fromCharCode(Number.parseInt(code.slice(1), 16)) : (ESCAPES[code] ?? code);
}

function protocolError(reason: string): ReplyError {
  return new ReplyError(`ERR Protocol error: ${reason}`);
}
