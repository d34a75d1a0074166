/** A client that tells apart what a write became. */
import { type Position, formatPosition } from '../../../../lib/protocol/position.ts';
import type { Answer } from './history.ts';
import type { Reading } from '../checks/history-check.ts';
import type { HttpAnswer } from './http-answer.ts';
import { HttpConnection } from './http-connection.ts';

export interface WriteAnswer extends Answer {
  /** Undefined where none came. */
  readonly status: number | undefined;
  /** The primary heard of no replica. */
  readonly isAlone?: true;
}

export interface ReadAnswer {
  /** 0 where none came. */
  readonly status: number;
  readonly value: string | null;
  /** Of the key's last write. */
  readonly position: Position | null;
}

export class WriteClient {
  readonly #url: URL;
  readonly #writeQuery: string;
  readonly #connections: readonly HttpConnection[];
  readonly #idle: HttpConnection[];
  /** Requests that wait for a connection. */
  readonly #queue: ((connection: HttpConnection) => void)[] = [];

  /**
   * One connection per request under way, kept alive; further requests wait.
   * @param writeQuery what every write asks for, like `?ack=1`.
   */
  constructor(url: string, connectionsMax: number, writeQuery = '') {
    this.#url = new URL(url);
    this.#writeQuery = writeQuery;
    this.#connections = Array.from({ length: connectionsMax }, () => new HttpConnection(this.#url));
    this.#idle = [...this.#connections];
  }

  /** Never throws: whatever happens is an outcome. */
  write(key: string, value: string | null): Promise<WriteAnswer> {
    return this.#write(key, value, '');
  }

  /** Writes the key only if it does not exist, which is how a client takes a lock. Never throws. */
  create(key: string, value: string): Promise<WriteAnswer> {
    return this.#write(key, value, 'If-None-Match: *\r\n');
  }

  async #write(key: string, value: string | null, condition: string): Promise<WriteAnswer> {
    try {
      const answer =
        value === null
          ? await this.#exchange(`DELETE /del/${key}${this.#writeQuery}`, condition)
          : await this.#exchange(
              `POST /set/${key}${this.#writeQuery}`,
              `${condition}Content-Type: text/plain; charset=utf-8\r\n` +
                `Content-Length: ${Buffer.byteLength(value)}\r\n`,
              value,
            );
      const { status, position, isAlone } = answer;
      return {
        outcome: outcomeOfStatus(status, value === null),
        position: status === 200 ? position : null,
        status,
        ...(isAlone && { isAlone }),
      };
    } catch (error) {
      return {
        outcome: outcomeOfError(error as NodeJS.ErrnoException),
        position: null,
        status: undefined,
      };
    }
  }

  /**
   * Reads what this node has, even while it has no primary.
   * @throws Error when the node does not say what it has: neither 200 nor 404.
   */
  async read(key: string): Promise<Reading> {
    const answer = await this.#exchange(`GET /get/${key}?read=any`);
    if (answer.status === 404) return { key, value: null, position: null };
    if (answer.status !== 200 || answer.body === undefined) {
      throw new Error(
        `GET /get/${key} of ${this.#url.origin} answered ${answer.status} ${answer.body ?? '(cut)'}, ` +
          'expected 200 or 404',
      );
    }
    return { key, value: answer.body, position: answer.position };
  }

  /** A read that must not be older than `minPosition`. Never throws: status 0 where there was no answer. */
  readAtLeast(key: string, minPosition: Position): Promise<ReadAnswer> {
    return this.#ask(key, `read=any&min=${formatPosition(minPosition)}`);
  }

  /** Answered only where the node is in step at this moment. Never throws, either. */
  readInStep(key: string): Promise<ReadAnswer> {
    return this.#ask(key, 'read=step&wait=0s');
  }

  async #ask(key: string, query: string): Promise<ReadAnswer> {
    try {
      const answer = await this.#exchange(`GET /get/${key}?${query}`);
      const isWhole = answer.status !== 200 || answer.body !== undefined;
      return {
        status: isWhole ? answer.status : 0,
        value: answer.status === 200 ? (answer.body ?? null) : null,
        position: answer.position,
      };
    } catch {
      return { status: 0, value: null, position: null };
    }
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  async #exchange(request: string, fields = '', body = ''): Promise<HttpAnswer> {
    const connection =
      this.#idle.pop() ?? (await new Promise<HttpConnection>((resolve) => this.#queue.push(resolve)));
    try {
      return await connection.exchange(
        `${request} HTTP/1.1\r\nHost: ${this.#url.host}\r\n${fields}\r\n${body}`,
      );
    } finally {
      const next = this.#queue.shift();
      if (next === undefined) this.#idle.push(connection);
      else next(connection);
    }
  }
}

/** What an HTTP status says about a write. */
export function outcomeOfStatus(status: number, isDelete: boolean): Answer['outcome'] {
  if (status === 200) return 'ok';
  if (status === 404 && isDelete) return 'not-found';
  if (status === 410) return 'position-lost';
  if ((status >= 400 && status < 500) || status === 503 || status === 507) return 'failed';
  return 'unknown';
}

/** Only a connection that was never made proves that no byte of the request arrived. */
export function outcomeOfError({ code }: NodeJS.ErrnoException): Answer['outcome'] {
  return code === 'ECONNREFUSED' ? 'failed' : 'unknown';
}
