/** GET, SET and DEL as Redis takes them, for the same generator that measures Shiplog. */
import {
  type AnswerParser,
  type OnAnswer,
  type Protocol,
  type RequestKind,
  type RequestTemplate,
  keyAt,
  templateOf,
} from '../../lib/tools/load-generator/protocol.ts';

export class RespProtocol implements Protocol {
  readonly #value: Buffer;
  readonly #replicas: number;
  readonly #ttlS: number | undefined;

  /** @param replicas that each write waits for, by a `WAIT` in the same request. */
  constructor(valueBytes: number, replicas = 0, ttlS?: number) {
    this.#value = Buffer.alloc(valueBytes, 'v');
    this.#replicas = replicas;
    this.#ttlS = ttlS;
  }

  template(kind: RequestKind): RequestTemplate {
    const key = `$${keyAt(0).length}\r\n${keyAt(0)}\r\n`;
    if (kind !== 'set') return templateOf(`*2\r\n$3\r\n${kind.toUpperCase()}\r\n${key}`, Buffer.alloc(0));
    const wait = this.#replicas === 0 ? '' : `*3\r\n$4\r\nWAIT\r\n$1\r\n${this.#replicas}\r\n$1\r\n0\r\n`;
    const expiry =
      this.#ttlS === undefined ? '' : `$2\r\nEX\r\n$${String(this.#ttlS).length}\r\n${this.#ttlS}\r\n`;
    return templateOf(
      `*${expiry === '' ? 3 : 5}\r\n$3\r\nSET\r\n${key}$${this.#value.length}\r\n`,
      Buffer.concat([this.#value, Buffer.from(`\r\n${expiry}${wait}`)]),
    );
  }

  parser(onAnswer: OnAnswer): AnswerParser {
    // With a `WAIT`, its number of replicas is the answer: the `OK` before it says nothing yet.
    return new RespAnswerParser(onAnswer, this.#replicas > 0);
  }
}

const LINE_END = '\r\n';
const LINE_BYTES_MAX = 64 * 1024;

/** `+OK`, `:1`, `$5` with a value, `$-1` for none, `-ERR …`: all that these commands are answered with. */
export class RespAnswerParser implements AnswerParser {
  readonly #onAnswer: OnAnswer;
  readonly #ignoresOk: boolean;
  #line: Buffer | undefined;
  #valueBytesLeft = 0;

  constructor(onAnswer: OnAnswer, ignoresOk = false) {
    this.#onAnswer = onAnswer;
    this.#ignoresOk = ignoresOk;
  }

  push(bytes: Buffer): void {
    const data = this.#line === undefined ? bytes : Buffer.concat([this.#line, bytes]);
    this.#line = undefined;
    let at = 0;
    while (at < data.length) {
      if (this.#valueBytesLeft > 0) {
        const taken = Math.min(this.#valueBytesLeft, data.length - at);
        at += taken;
        this.#valueBytesLeft -= taken;
        if (this.#valueBytesLeft === 0) this.#onAnswer(200);
        continue;
      }
      const end = data.indexOf(LINE_END, at, 'latin1');
      if (end < 0) {
        if (data.length - at > LINE_BYTES_MAX) {
          throw new Error(`a line of an answer is longer than ${LINE_BYTES_MAX} bytes`);
        }
        this.#line = Buffer.from(data.subarray(at));
        return;
      }
      this.#takeLine(data.toString('latin1', at, end));
      at = end + LINE_END.length;
    }
  }

  #takeLine(line: string): void {
    const rest = line.slice(1);
    switch (line[0]) {
      case '+':
        if (!this.#ignoresOk) this.#onAnswer(200);
        return;
      case ':':
        return this.#onAnswer(rest === '0' ? 404 : 200);
      case '-':
        return this.#onAnswer(500);
      case '$':
        if (rest === '-1') return this.#onAnswer(404);
        this.#valueBytesLeft = Number(rest) + LINE_END.length;
        return;
      default:
        throw new Error(`the answer begins with ${JSON.stringify(line.slice(0, 20))}, expected RESP`);
    }
  }
}
