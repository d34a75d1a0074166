/**
 * The calls of `StepClient`, each with the `Shiplog-Step` of its answer. Data calls run through the product's
 * `DataCalls`. Imports, deletions of ranges, exports and watches have routes that need Koa, so the functions
 * here take the same steps as those routes, with the same rule for the stamp.
 */
import { BodyBudget } from '../../../lib/base/body-budget.ts';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { MIB } from '../../../lib/base/limits.ts';
import type { CallRequest } from '../../../lib/client/calls/calls.ts';
import { textOf } from '../../../lib/protocol/operation-codec.ts';
import { type Position, parsePosition } from '../../../lib/protocol/position.ts';
import { ACCEPTS_STALE, READ_HEADER } from '../../../lib/protocol/read-level.ts';
import type { Clock } from '../../../lib/env/time/clock.ts';
import { AccessGuard } from '../../../lib/http/access/access-guard.ts';
import { POSITION_HEADER, STEP_HEADER } from '../../../lib/http/answer/data-answer.ts';
import { noteDoubt, stepStamp } from '../../../lib/http/answer/step-stamp.ts';
import { DataCalls } from '../../../lib/http/data/data-calls.ts';
import { DataRequest, type WaitingRequest } from '../../../lib/http/data/data-request.ts';
import type { Client } from '../../../lib/http/access/client.ts';
import { untilEverywhere, untilShown } from '../../../lib/http/data/until-shown.ts';
import { RequestHead } from '../../../lib/http/data/request-head.ts';
import { parseRequestTarget } from '../../../lib/http/request/request-target.ts';
import type { Node } from '../../../lib/node/node.ts';
import type { StoredItem } from '../../../lib/redis/evaluator/view/view.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { RedisSupport } from '../../../lib/redis/primary/redis-support.ts';
import { redisCalls } from '../../../lib/redis/routes/redis-routes.ts';

/** What an answer says about a key that holds a number. A missing key counts as 0. */
export interface StampedAnswer {
  readonly value: number;
  readonly position: Position;
  readonly stamp: string | undefined;
}

interface ReadOptions {
  readonly acceptsStale?: boolean;
  /** Another read level. */
  readonly read?: string | undefined;
}

interface HttpAnswer extends Omit<StampedAnswer, 'value'> {
  readonly status: number;
  readonly body: string;
}

export const WRITE_CALLS = ['set', 'batch', 'import'] as const;
export const READ_CALLS = [
  'get',
  'getInStep',
  'mget',
  'list',
  'export',
  'watch',
  'refusedIncrement',
] as const;

const OPEN_ACCESS = new AccessGuard(undefined);
const CLIENT: Client = { isGone: false, onGone: () => () => {}, access: () => OPEN_ACCESS };

export class StampedCalls {
  readonly #node: Node;
  readonly #calls: DataCalls;
  readonly #headers: Readonly<Record<string, string>>;

  constructor(node: Node, clock: Clock, { acceptsStale = false, read }: ReadOptions = {}) {
    this.#node = node;
    this.#headers = acceptsStale ? ACCEPTS_STALE : read === undefined ? {} : { [READ_HEADER]: read };
    this.#calls = new DataCalls({
      node,
      extension: redisCalls(RedisSupport.of(node)),
      clock,
      logger: SILENT_LOGGER,
      requestBodies: new BodyBudget(MIB),
    });
  }

  async set(key: string, value: number): Promise<StampedAnswer> {
    this.#refuseUnlessPrimary();
    return { ...(await this.#call('POST', `/set/${key}`, [200], String(value))), value };
  }

  async batch(key: string, value: number): Promise<StampedAnswer> {
    this.#refuseUnlessPrimary();
    const body = JSON.stringify({ operations: [{ set: key, value: String(value) }] });
    return { ...(await this.#call('POST', '/batch', [200], body)), value };
  }

  /** Writes the keys in one batch, or a lone key without one. */
  setAll(
    keys: readonly string[],
    value: number,
    ttl: string | undefined,
  ): Promise<Pick<StampedAnswer, 'stamp'>> {
    if (keys.length === 1 && ttl === undefined) return this.set(keys[0]!, value);
    this.#refuseUnlessPrimary();
    const operations = keys.map((key) => ({ set: key, value: String(value), ttl }));
    return this.#call('POST', '/batch', [200], JSON.stringify({ operations }));
  }

  /** Answers a call of the product's client, with any status. */
  send({ method, target, headers, body, isWrite }: CallRequest): Promise<HttpAnswer> {
    if (isWrite) this.#refuseUnlessPrimary();
    return this.#answerTo(method, target, String(body ?? ''), headers);
  }

  async import(key: string, value: number): Promise<StampedAnswer> {
    const { imports, step } = this.#node;
    const request = requestOf('POST', '/import');
    const chunks = [Buffer.from(`${JSON.stringify({ key, value: String(value) })}\n`)];
    const run = imports.begin({
      id: undefined,
      durability: {},
      skip: 0,
      body: { next: () => Promise.resolve(chunks.shift()), stop: () => {} },
      budget: new BodyBudget(256 * MIB),
      checkKey: () => {},
      onProgress: () => noteDoubt(request, step),
    });
    const failure = await run.ended;
    if (failure !== undefined) throw failure;
    return { value, position: run.position, stamp: stepStamp(request, step) };
  }

  /** Returns the stamp. */
  async deleteKeys(prefix: string): Promise<string | undefined> {
    const { step } = this.#node;
    const request = requestOf('DELETE', '/keys');
    for await (const _ of this.#node.writes.deleteKeys({ prefix })) noteDoubt(request, step);
    return stepStamp(request, step);
  }

  get(key: string): Promise<StampedAnswer> {
    return this.#get(`/get/${key}`);
  }

  /** Reads a key that holds any text. The value is null if the key does not exist. */
  async getText(key: string): Promise<Omit<StampedAnswer, 'value'> & { readonly value: string | null }> {
    const answer = await this.#call('GET', `/get/${key}`, [200, 404]);
    return { ...answer, value: answer.status === 404 ? null : answer.body };
  }

  getInStep(key: string): Promise<StampedAnswer> {
    return this.#get(`/get/${key}?read=step&wait=300ms`);
  }

  async mget(key: string): Promise<StampedAnswer> {
    const answer = await this.#call('POST', '/mget', [200], JSON.stringify({ keys: [key] }));
    const { values } = JSON.parse(answer.body) as { values: [{ value: string | null }] };
    return { ...answer, value: Number(values[0].value) };
  }

  /** Reads keys as a gateway does. @throws ShiplogError `not-in-step` if the answer has a stamp. */
  async itemsInStep(keys: readonly string[]): Promise<readonly (StoredItem | undefined)[]> {
    const { body, stamp } = await this.#call('POST', '/mget', [200], JSON.stringify({ keys }));
    if (stamp !== undefined) throw new ShiplogError('not-in-step', stamp);
    const { values } = JSON.parse(body) as {
      values: { value: string | null; position: string; expires?: string }[];
    };
    return values.map(({ value, position, expires }) =>
      value === null
        ? undefined
        : { value, position, deadlineMs: expires === undefined ? undefined : Date.parse(expires) },
    );
  }

  async list(key: string): Promise<StampedAnswer> {
    const answer = await this.#call('GET', `/keys?prefix=${key}&values=true`, [200], '', 'application/json');
    const { keys } = JSON.parse(answer.body) as { keys: { key: string; value: string }[] };
    return { ...answer, value: Number(keys.find((entry) => entry.key === key)?.value ?? 0) };
  }

  async export(key: string): Promise<StampedAnswer> {
    const node = this.#node;
    const request = requestOf('GET', '/export', this.#headers);
    await untilShown(request, node, request.head.parameters);
    const table = await node.reads.exportTable(key);
    try {
      await untilEverywhere(request, node, table.position.lsn, '');
      const stamp = stepStamp(request, node.step);
      let value = 0;
      for await (const row of table.rows()) if (row.key === key) value = Number(row.value);
      return { value, position: table.position, stamp };
    } finally {
      await table.close();
    }
  }

  /** Reads the initial rows of a watch, up to its first position. */
  async watch(key: string): Promise<StampedAnswer> {
    const node = this.#node;
    const request = requestOf('GET', '/watch', this.#headers);
    await untilShown(request, node, request.head.parameters);
    const leaving = new AbortController();
    try {
      const watch = await node.watches.open(
        { prefixes: [], keys: [key], start: 'initial', hasValues: true },
        leaving.signal,
      );
      for (let value = 0; ;) {
        for (const event of await watch.next(20)) {
          if (event.key === key) value = Number(String(event.value));
          if (event.position) {
            return { value, position: event.position, stamp: stepStamp(request, node.step) };
          }
        }
      }
    } finally {
      leaving.abort(new Error('the client has left'));
    }
  }

  /** An increment beyond its limit writes nothing, and its refusal names the present value. */
  async refusedIncrement(key: string): Promise<StampedAnswer> {
    this.#refuseUnlessPrimary();
    const answer = await this.#call('POST', `/incr/${key}?max=0`, [429]);
    const { detail } = JSON.parse(answer.body) as { detail: string };
    return { ...answer, value: Number(/ is (\d+),/.exec(detail)![1]) };
  }

  async #get(target: string): Promise<StampedAnswer> {
    const answer = await this.#call('GET', target, [200, 404]);
    return { ...answer, value: answer.status === 404 ? 0 : Number(answer.body) };
  }

  /** The simulated nodes answer forwarded writes without http/, and so without a stamp. */
  #refuseUnlessPrimary(): void {
    if (this.#node.report.status().state !== 'primary') {
      throw new ShiplogError('not-primary', 'this is no primary');
    }
  }

  /** @throws Error if the status is not among those expected. */
  async #call(
    method: string,
    target: string,
    expected: number[],
    body = '',
    accept = 'text/plain',
  ): Promise<HttpAnswer> {
    const answer = await this.#answerTo(method, target, body, { ...this.#headers, accept });
    if (!expected.includes(answer.status)) throw new Error(`${method} ${target}: ${answer.body}`);
    return answer;
  }

  #answerTo(method: string, target: string, body: string, sent: CallRequest['headers']): Promise<HttpAnswer> {
    const { route, rawKey = '', search } = parseRequestTarget(target);
    const call = this.#calls.all.find((each) => each.path === route)!;
    const head = new RequestHead(method, call, search, { ...sent, 'content-length': String(body.length) });
    const bytes = Buffer.from(rawKey + body);
    return new Promise<HttpAnswer>((resolve) => {
      const onAnswer: DataRequest['requester']['onAnswer'] = (_request, answer) => {
        const { status, headers, body } = answer!;
        const position = parsePosition(headers[POSITION_HEADER]!)!;
        resolve({ status, position, stamp: headers[STEP_HEADER], body: textOf(body) });
      };
      const keyEnd = rawKey.length;
      this.#calls.execute(
        new DataRequest(
          call,
          head,
          { ...CLIENT, address: null, onAnswer },
          bytes,
          0,
          keyEnd,
          keyEnd,
          bytes.length,
        ),
      );
    });
  }
}

export function requestOf(method: string, path: string, headers = {}): WaitingRequest {
  const head = new RequestHead(method, { methods: [method], path, scope: 'open' }, '', headers);
  const grant = head.checkAccess(OPEN_ACCESS);
  return {
    head,
    requester: CLIENT,
    grant,
    isRead: method === 'GET',
    isVerified: false,
    earlierDoubt: undefined,
  };
}
