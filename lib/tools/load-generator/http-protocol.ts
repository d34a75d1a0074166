import { ResponseParser } from '../../base/response-parser.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { hostLines } from './http-connection.ts';
import {
  type AnswerParser,
  type OnAnswer,
  type Protocol,
  type RequestKind,
  type RequestTemplate,
  keyAt,
  templateOf,
} from './protocol.ts';

export interface HttpProtocolOptions {
  readonly url: string;
  readonly valueBytes: number;
  /** The ack level for writes. By default the server's configuration decides. */
  readonly ack?: AckLevel;
  /** The TTL that each write gives its key. */
  readonly ttlS?: number | undefined;
  readonly accessToken?: string | undefined;
}

export class HttpProtocol implements Protocol {
  readonly #hostLines: string;
  readonly #query: string;
  readonly #setQuery: string;
  readonly #value: Buffer;

  constructor({ url, valueBytes, ack, ttlS, accessToken }: HttpProtocolOptions) {
    this.#hostLines = hostLines(url, accessToken);
    this.#query = ack === undefined ? '' : `?ack=${ack}`;
    this.#setQuery =
      ttlS === undefined ? this.#query : `${this.#query}${ack === undefined ? '?' : '&'}ttl=${ttlS}s`;
    this.#value = Buffer.alloc(valueBytes, 'v');
  }

  template(kind: RequestKind): RequestTemplate {
    switch (kind) {
      case 'get':
        return templateOf(this.#head('GET', `/get/${keyAt(0)}`), NOTHING);
      case 'del':
        return templateOf(this.#head('DELETE', `/del/${keyAt(0)}${this.#query}`), NOTHING);
      case 'set':
        return templateOf(
          this.#head(
            'POST',
            `/set/${keyAt(0)}${this.#setQuery}`,
            `Content-Type: text/plain\r\nContent-Length: ${this.#value.length}\r\n`,
          ),
          this.#value,
        );
    }
  }

  parser(onAnswer: OnAnswer): AnswerParser {
    return httpAnswerParser(onAnswer);
  }

  #head(method: string, target: string, headers = ''): string {
    return `${method} ${target} HTTP/1.1\r\n${this.#hostLines}${headers}\r\n`;
  }
}

/** Returns a parser that reports the status of each response, and drops the bodies. */
export function httpAnswerParser(onAnswer: OnAnswer): AnswerParser {
  let status = 0;
  return new ResponseParser(
    { onHead: (head) => (status = head.status), onContent: () => {}, onComplete: () => onAnswer(status) },
    { readsMany: true },
  );
}

const NOTHING = Buffer.alloc(0);
