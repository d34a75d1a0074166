/**
 * The Koa application: translates between HTTP and a node, decides nothing.
 *
 *   answers ▶ admission ▶ router ▶ one route
 *      │          │           └─ no route: unrouted (404, 405)
 *      │          └─ target, Host, Expect, certificate, access token, and who may change data
 *      └─ errors become problem documents; an answer before the end of a body closes with care
 */
import { createRequire } from 'node:module';
import type * as KoaRouter from '@koa/router';
import Koa from 'koa';

import { messageOf } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock } from '../env/clock.ts';
import type { NodeApi } from '../node/node-api.ts';
import type { Logger } from '../observe/logger.ts';
import { AccessGuard } from './access/access-guard.ts';
import { BodyBudget } from '../base/body-budget.ts';
import type { CertificateGuard } from './access/certificate-guard.ts';
import { DataCalls } from './data/data-calls.ts';
import type { HttpState } from './http-context.ts';
import { LingeringClose } from './connection/lingering-close.ts';
import { admission } from './middleware/admission.ts';
import { answers } from './middleware/answers.ts';
import { unrouted } from './middleware/unrouted.ts';
import { OpenStreams } from './connection/open-streams.ts';
import { PacedClock } from '../env/paced-clock.ts';
import { addConsoleRoute } from './routes/console.ts';
import { addDataRoutes } from './routes/data.ts';
import { addExportRoute } from './routes/export.ts';
import { addImportRoutes } from './routes/import.ts';
import { addKeysRoute } from './routes/keys.ts';
import { addNodeRoutes } from './routes/nodes.ts';
import { addOperationRoutes } from './routes/operations.ts';
import { PassedWrites } from './routes/passed-writes.ts';
import { addStatusRoutes } from './routes/status.ts';
import { addWatchRoute } from './routes/watch.ts';
import { assertScopes } from './access/route-scopes.ts';
import { type Adapt, transportRoute } from './routes/transport-adapter.ts';
import { WriteGuard } from './access/write-guard.ts';

/** By `require`: what the package has for `import` imports Node's HTTP in the way that costs a twentieth of a start (env/node-http). */
const { Router } = createRequire(import.meta.url)('@koa/router') as typeof KoaRouter;

export interface AppOptions {
  readonly node: NodeApi;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * The node's own names, as `name` or `name:port`: advertised host, listen host and whatever the
   * operator adds. Loopback names need no mention.
   */
  readonly allowedHosts?: readonly string[];
  /** The present one: there is another when the tokens change. Default: everything is open. */
  readonly access?: () => AccessGuard;
  /** Default: no client is asked for a certificate. */
  readonly certificates?: CertificateGuard | undefined;
  /** Shared with whoever shows its use; default: a new one of 256 MiB. */
  readonly requestBodies?: BodyBudget;
  /** Shared with the connections that bring data calls themselves; default: new ones. */
  readonly calls?: DataCalls;
  /** Shared with the listener, which ends streams when it closes. */
  readonly streams?: OpenStreams;
  /** A body that brings next to nothing for so long is given up. */
  readonly bodyIdleMs?: number;
  /** A large answer of which nothing is taken for so long is given up. The system says so late: when a third of its buffer is empty, which may have 4 MiB. */
  readonly answerIdleMs?: number;
  /** How long the rest of a refused body is read and dropped. */
  readonly lingerMs?: number;
}

export function createApp(options: AppOptions): Koa<HttpState> {
  const { node, logger } = options;
  const clock = new PacedClock(options.clock);
  const lingering = new LingeringClose(clock, options.lingerMs ?? LINGER_MS);
  const streams = options.streams ?? new OpenStreams();

  const open = new AccessGuard(undefined);
  const access = options.access ?? (() => open);
  const router = new Router<HttpState>({ sensitive: true, strict: true });
  const requestBodies = options.requestBodies ?? new BodyBudget(LIMITS.requestBodiesBytesMax);
  const bodyOptions = {
    node,
    clock,
    requestBodies,
    bodyIdleMs: options.bodyIdleMs ?? LIMITS.bodyIdleMs,
  };
  const answerIdleMs = options.answerIdleMs ?? LIMITS.answerIdleMs;
  const calls = options.calls ?? new DataCalls({ node, clock: options.clock, logger, requestBodies });
  addDataRoutes(router, { ...bodyOptions, answerIdleMs, calls });
  for (const addRoute of [addExportRoute, addKeysRoute, addWatchRoute]) addRoute(router, { node, clock, streams, logger, stallMs: answerIdleMs });
  addImportRoutes(router, { ...bodyOptions, streams, lingering, logger });
  addStatusRoutes(router, node);
  addConsoleRoute(router);
  const adapt: Adapt = (handler, bodyKind) => transportRoute(handler, { ...bodyOptions, streams, lingering, logger }, bodyKind);
  addNodeRoutes(router, { node, adapt, passedWrites: new PassedWrites({ node, calls, access }), certificates: options.certificates });
  addOperationRoutes(router, node, adapt);
  assertScopes(router);

  const app = new Koa<HttpState>();
  app.use(answers({ node, logger, lingering }));
  app.use(admission({ access, certificates: options.certificates, writes: new WriteGuard(options.allowedHosts ?? []), lingering }));
  app.use(router.routes());
  app.use(unrouted());
  // Koa reports broken connections here, and would print them otherwise.
  app.on('error', (error: unknown) => logger.debug('a connection broke', { error: messageOf(error) }));
  return app;
}

const LINGER_MS = 5_000;
