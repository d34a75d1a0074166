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
import type { HttpState, RouteOptions } from './http-context.ts';
import { admission } from './middleware/admission.ts';
import { answers } from './middleware/answers.ts';
import { unrouted } from './middleware/unrouted.ts';
import { PacedClock } from '../env/time/paced-clock.ts';
import { addConsoleRoute } from './routes/console.ts';
import { addDataRoutes } from './routes/data.ts';
import { addExportRoute } from './routes/export.ts';
import { addImportRoutes } from './routes/import.ts';
import { addKeysRoute } from './routes/keys.ts';
import { addNodeRoutes } from './routes/nodes.ts';
import { addOperationRoutes } from './routes/operations.ts';
import { addStatusRoutes } from './routes/status.ts';
import { addWatchRoute } from './routes/watch.ts';
import { assertScopes } from './access/route-scopes.ts';
import { WriteGuard } from './access/write-guard.ts';

/**
 * By `require`: what the package has for `import` imports Node's HTTP in the way that costs a twentieth of a
 * start (env/network/node-http).
 */
const { Router } = createRequire(import.meta.url)('@koa/router') as typeof KoaRouter;

export interface AppOptions extends Omit<RouteOptions, 'bodyIdleMs' | 'stallMs' | 'lingerMs'> {
  /**
   * The node's own names, as `name` or `name:port`: advertised host, listen host and whatever the
   * operator adds. Loopback names need no mention.
   */
  readonly allowedHosts?: readonly string[];
  /** A body that brings next to nothing for so long is given up. */
  readonly bodyIdleMs?: number;
  /**
   * A large answer of which nothing is taken for so long is given up. The system says so late: when a third
   * of its buffer is empty, which may have 4 MiB.
   */
  readonly answerIdleMs?: number;
  readonly lingerMs?: number;
}

export function createApp({
  allowedHosts = [],
  bodyIdleMs = LIMITS.bodyIdleMs,
  answerIdleMs = LIMITS.answerIdleMs,
  lingerMs = LINGER_MS,
  ...shared
}: AppOptions): Koa<HttpState> {
  const options: RouteOptions = {
    ...shared,
    clock: new PacedClock(shared.clock),
    bodyIdleMs,
    stallMs: answerIdleMs,
    lingerMs,
  };

  const router = new Router<HttpState>({ sensitive: true, strict: true });
  for (const addRoutes of ROUTES) addRoutes(router, options);
  assertScopes(router);

  const app = new Koa<HttpState>();
  app.use(answers(options));
  app.use(admission(options, new WriteGuard(allowedHosts)));
  app.use(router.routes());
  app.use(unrouted);
  // Koa reports broken connections here, and would print them otherwise.
  app.on('error', (error: unknown) =>
    options.logger.debug('a connection broke', { error: messageOf(error) }),
  );
  return app;
}

const ROUTES = [
  addDataRoutes,
  addExportRoute,
  addKeysRoute,
  addWatchRoute,
  addImportRoutes,
  addStatusRoutes,
  addConsoleRoute,
  addNodeRoutes,
  addOperationRoutes,
];
const LINGER_MS = 5_000;
