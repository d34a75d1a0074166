import { expect } from 'chai';
import { BodyBudget } from '../../lib/base/body-budget.ts';
import { LIMITS } from '../../lib/base/limits.ts';
import { NO_TLS, type TlsCredentials } from '../../lib/env/network/tls-credentials.ts';
import type { LogFields, Logger } from '../../lib/env/observe/logger.ts';
import { RealRandom } from '../../lib/env/real-environment.ts';
import type { Clock } from '../../lib/env/time/clock.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { AccessGuard } from '../../lib/http/access/access-guard.ts';
import { CertificateGuard } from '../../lib/http/access/certificate-guard.ts';
import { WriteGuard } from '../../lib/http/access/write-guard.ts';
import { type AppOptions, createApp } from '../../lib/http/app.ts';
import type { ListenerLimits } from '../../lib/http/connection/listener-limits.ts';
import { HttpListener } from '../../lib/http/connection/listener.ts';
import { OpenStreams } from '../../lib/http/connection/open-streams.ts';
import { CallAccounting } from '../../lib/http/data/call-accounting.ts';
import { DataCalls } from '../../lib/http/data/data-calls.ts';
import { SlowCalls } from '../../lib/http/traffic/slow-calls.ts';
import { TrafficMeter } from '../../lib/http/traffic/traffic-meter.ts';
import type { Node } from '../../lib/node/node.ts';
import type { AccessToken } from '../../lib/protocol/access-token.ts';
import { MemoryNode, type MemoryNodeOptions } from './memory-node.ts';
import { NodeStubs } from './node-stubs.ts';
import { type RawAnswer, RawClient } from './raw-client.ts';
import { RedisSupport } from '../../lib/redis/primary/redis-support.ts';
import { redisCalls, redisRoutes } from '../../lib/redis/routes/redis-routes.ts';

export interface TestServerOptions {
  readonly clock?: Clock;
  readonly app?: Partial<Omit<AppOptions, 'bodyIdleMs'>> & {
    readonly largeAnswers?: BodyBudget;
    readonly allowedHosts?: readonly string[];
    readonly allowedOrigins?: readonly string[];
    readonly bodyIdleMs?: number;
  };
  readonly limits?: Partial<ListenerLimits>;
  /** Default: with the fast path, as it is served. */
  readonly isFast?: boolean;
  readonly node?: MemoryNodeOptions;
  readonly tokens?: readonly AccessToken[];
  /** With an identity it speaks HTTPS. */
  readonly tls?: TlsCredentials;
  readonly onWarning?: (message: string) => void;
}

/** A real listener with the real application around a real node on a memory disk. */
export class TestServer {
  readonly memory: MemoryNode;
  readonly node: Node;
  readonly stubs: NodeStubs;
  readonly listener: HttpListener;
  readonly streams: OpenStreams;
  readonly port: number;
  readonly url: string;
  /** What was logged as an error. */
  readonly errors: { readonly message: string; readonly fields: LogFields | undefined }[];

  readonly #access: { guard: AccessGuard };

  private constructor(
    dependencies: Pick<TestServer, 'memory' | 'listener' | 'streams' | 'port' | 'url' | 'errors'>,
    access: { guard: AccessGuard },
  ) {
    this.#access = access;
    this.memory = dependencies.memory;
    this.node = dependencies.memory.node;
    this.stubs = new NodeStubs(this.node);
    this.listener = dependencies.listener;
    this.streams = dependencies.streams;
    this.port = dependencies.port;
    this.url = dependencies.url;
    this.errors = dependencies.errors;
  }

  static async start({
    clock = new RealClock(),
    app = {},
    limits = {},
    isFast = true,
    node: nodeOptions,
    tokens,
    tls = NO_TLS,
    onWarning = () => {},
  }: TestServerOptions = {}): Promise<TestServer> {
    const memory = await MemoryNode.start(nodeOptions);
    const { node } = memory;
    const streams = new OpenStreams();
    const errors: { message: string; fields: LogFields | undefined }[] = [];
    const logger: Logger = {
      debug: () => {},
      info: () => {},
      warn: onWarning,
      error: (message, fields) => void errors.push({ message, fields }),
    };
    const requestBodies = app.requestBodies ?? new BodyBudget(LIMITS.requestBodiesBytesMax);
    const access = { guard: new AccessGuard(tokens) };
    const certificates = tls.clientCas === undefined ? undefined : new CertificateGuard(clock);
    const meter = new TrafficMeter({ clock, random: new RealRandom() });
    const accounting = new CallAccounting(meter, new SlowCalls(clock, logger), node.writes);
    const redis = node.extension && RedisSupport.of(node);
    const calls = new DataCalls({
      extension: redis && redisCalls(redis),
      accounting,
      node,
      clock,
      logger,
      requestBodies,
      ...(app.largeAnswers !== undefined && { largeAnswers: app.largeAnswers }),
    });
    const guard = new WriteGuard(app.allowedHosts ?? [], app.allowedOrigins);
    const application = createApp({
      addedRoutes: redis ? redisRoutes(redis, clock) : [],
      node,
      clock,
      logger,
      streams,
      certificates,
      access: () => access.guard,
      calls,
      accounting,
      guard: () => guard,
      ...app,
      bodyIdleMs: () => app.bodyIdleMs ?? LIMITS.bodyIdleMs,
      requestBodies,
    });
    const fast = isFast ? { fast: { calls, guard: () => guard, access: () => access.guard } } : {};
    const listener = new HttpListener({
      host: '127.0.0.1',
      port: 0,
      ...application,
      streams,
      clock,
      logger,
      limits,
      tls,
      certificates,
      ...fast,
    });
    const { port } = await listener.listen();
    const url = `${tls.identity === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
    return new TestServer({ memory, listener, streams, port, url, errors }, access);
  }

  /** Undefined = everything is open. */
  useTokens(tokens: readonly AccessToken[] | undefined): void {
    this.#access.guard = new AccessGuard(tokens, this.#access.guard);
    this.streams.cutUnless((request) => this.#access.guard.allowsStill(request));
  }

  fetch(path: string, init: RequestInit = {}): Promise<Response> {
    return fetch(`${this.url}${path}`, { redirect: 'manual', ...init });
  }

  post(
    path: string,
    body: string | Uint8Array<ArrayBuffer>,
    headers: Record<string, string> = {},
  ): Promise<Response> {
    return this.fetch(path, { method: 'POST', body, headers: { 'content-type': 'text/plain', ...headers } });
  }

  open(): Promise<RawClient> {
    return RawClient.open(this.port);
  }

  /** Sends bytes over a connection of their own and reads the first answer. */
  async raw(bytes: string | Buffer): Promise<RawAnswer | undefined> {
    const client = await this.open();
    await client.send(bytes);
    const answer = await client.answer();
    client.close();
    return answer;
  }

  /** Whatever was sent before: the server is still there and answers. */
  async expectAlive(): Promise<void> {
    const key = `alive-${this.memory.lsn}`;
    const set = await this.post(`/set/${key}`, 'yes');
    expect(await set.text()).to.equal('OK');
    const get = await this.fetch(`/get/${key}`);
    expect(await get.text()).to.equal('yes');
  }

  async stop(): Promise<void> {
    await this.listener.close({ graceMs: 200 });
    this.memory.stop();
  }
}

/** Asserts a proper problem document and returns it. */
export async function problemOf(
  response: Response,
  status: number,
  code: string,
): Promise<Record<string, unknown>> {
  return checkProblem(
    response.status,
    response.headers.get('content-type'),
    await response.text(),
    status,
    code,
  );
}

export function rawProblemOf(
  answer: RawAnswer | undefined,
  status: number,
  code: string,
): Record<string, unknown> {
  expect(answer, 'an answer').not.to.equal(undefined);
  return checkProblem(answer!.status, answer!.headers['content-type'], answer!.body, status, code);
}

function checkProblem(
  gotStatus: number,
  type: string | null | undefined,
  body: string,
  status: number,
  code: string,
): Record<string, unknown> {
  expect(gotStatus, body).to.equal(status);
  expect(type).to.equal('application/problem+json');
  expect(body).to.match(/^[^\n]+\n$/);
  const problem = JSON.parse(body) as Record<string, unknown>;
  expect(problem).to.include({ status, code, type: `urn:shiplog:error:${code}` });
  expect(problem['title']).to.be.a('string').that.is.not.empty;
  expect(problem['detail']).to.be.a('string').that.is.not.empty;
  expect(body).not.to.match(/node_modules|\.ts:\d/);
  return problem;
}
