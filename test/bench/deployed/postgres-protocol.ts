/** Lets the load generator read and upsert rows of PostgreSQL, by prepared statements. */
import {
  type AnswerParser,
  type OnAnswer,
  type Protocol,
  type RequestKind,
  type RequestTemplate,
  keyAt,
  templateOf,
} from '../../../lib/tools/load-generator/protocol.ts';
import type { RawConnect } from '../../../lib/env/network/raw-connection.ts';

const HEADER_BYTES = 5;
const STATEMENTS: Readonly<Record<RequestKind, string>> = {
  get: 'SELECT value FROM kv WHERE key = $1',
  set: 'INSERT INTO kv VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2',
  del: 'DELETE FROM kv WHERE key = $1',
};

/** The SQL for the expiry time of a row that is written now. */
export function expiryOf(ttlS: number): string {
  return `now() + interval '${ttlS} s'`;
}

export class PostgresProtocol implements Protocol {
  readonly #value: string;

  constructor(valueBytes: number) {
    this.#value = 'v'.repeat(valueBytes);
  }

  template(kind: RequestKind): RequestTemplate {
    const parameters = kind === 'set' ? [keyAt(0), this.#value] : [keyAt(0)];
    const values = parameters.map((text) => integer(text.length, 4) + text).join('');
    const asText = integer(0, 2);
    const bind = message('B', `\0${kind}\0${asText}${integer(parameters.length, 2)}${values}${asText}`);
    return templateOf(bind + message('E', `\0${integer(0, 4)}`) + message('S', ''), Buffer.alloc(0));
  }

  parser(onAnswer: OnAnswer): AnswerParser {
    return answerParser(onAnswer);
  }
}

/** Wraps `connect`, so that each connection has logged in and prepared its statements. */
export function withLogin(connect: RawConnect, ttlS?: number): RawConnect {
  const startup = message('', `${integer(3, 2)}${integer(0, 2)}user\0postgres\0\0`);
  const parses = Object.entries(statementsOf(ttlS)).map(([name, sql]) =>
    message('P', `${name}\0${sql}\0${integer(0, 2)}`),
  );
  return async (url, handlers) => {
    let answer: PromiseWithResolvers<number> | undefined;
    const parser = answerParser((status) => answer!.resolve(status));
    const connection = await connect(url, {
      onBytes: (bytes) => (answer === undefined ? handlers.onBytes(bytes) : parser.push(bytes)),
      onLost: (error) => (answer === undefined ? handlers.onLost(error) : answer.reject(error)),
    });
    for (const request of [startup, parses.join('') + message('S', '')]) {
      answer = Promise.withResolvers();
      connection.write([Buffer.from(request, 'latin1')]);
      if ((await answer.promise) !== 200) throw new Error('PostgreSQL has refused the login or a statement');
    }
    answer = undefined;
    return connection;
  };
}

function statementsOf(ttlS: number | undefined): typeof STATEMENTS {
  if (ttlS === undefined) return STATEMENTS;
  const set =
    `INSERT INTO kv VALUES ($1, $2, ${expiryOf(ttlS)}) ` +
    'ON CONFLICT (key) DO UPDATE SET value = $2, expires = excluded.expires';
  return { ...STATEMENTS, set };
}

/** An answer ends with the message `Z`. It has failed if it contains an `E`. */
function answerParser(onAnswer: OnAnswer): AnswerParser {
  let rest = Buffer.alloc(0);
  let status = 200;
  return {
    push(bytes) {
      rest = Buffer.concat([rest, bytes]);
      while (rest.length >= HEADER_BYTES && rest.length > rest.readUInt32BE(1)) {
        const type = String.fromCharCode(rest[0]!);
        rest = rest.subarray(1 + rest.readUInt32BE(1));
        if (type === 'E') status = 500;
        if (type !== 'Z') continue;
        onAnswer(status);
        status = 200;
      }
    },
  };
}

function message(type: string, body: string): string {
  return type + integer(body.length + 4, 4) + body;
}

function integer(value: number, byteCount: number): string {
  const bytes = Buffer.alloc(byteCount);
  bytes.writeUIntBE(value, 0, byteCount);
  return bytes.toString('latin1');
}
