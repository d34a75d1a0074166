/**
 * The Koa application. It translates between HTTP and the node, which makes all decisions about data.
 *
 * A request passes through these middleware, in order:
 * - `metering` counts the request for `/traffic`.
 * - `answers` turns errors into JSON error responses, and closes the connection if a body is left unread.
 * - `admission` checks the URL, the Host and Expect headers, the client certificate, the access token and
 *   its prefixes, and the origin of a write.
 * - `strayInputCheck` refuses or warns about a parameter in the wrong place or spelling.
 * - The router runs the matching route. If there is none, `unrouted` responds with 404 or 405.
 */
import { createRequire } from 'node:module';
import { messageOf } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { PacedClock } from '../env/time/paced-clock.ts';
import { assertScopes } from './access/route-scopes.ts';
import { WriteGuard } from './access/write-guard.ts';
import type { HttpState, RouteOptions } from './http-context.ts';
import { admission } from './middleware/admission.ts';
import { answers } from './middleware/answers.ts';
import { metering } from './middleware/metering.ts';
import { strayInputCheck } from './middleware/stray-input-check.ts';
import { tokenTracking } from './middleware/token-tracking.ts';
import { unrouted } from './middleware/unrouted.ts';
import { addConsoleRoute } from './routes/console.ts';
import { addDataRoutes } from './routes/data.ts';
import { addExportRoute } from './routes/export.ts';
import { addHistoryRoute } from './routes/history.ts';
import { addImportRoutes } from './routes/import.ts';
import { addKeysRoute } from './routes/keys.ts';
import { addNodeRoutes } from './routes/nodes.ts';
import { addOpenApiRoute } from './routes/openapi.ts';
import { addOperationRoutes } from './routes/operations.ts';
import { addStatusRoutes } from './routes/status.ts';
import { addTrafficRoute } from './routes/traffic.ts';
import { addUndoRoute } from './routes/undo.ts';
import { addUsageRoute } from './routes/usage.ts';
import { addWatchRoute } from './routes/watch.ts';
import type * as KoaRouter from '@koa/router';
import Koa from 'koa';

/**
 * The router is loaded with `require`. Its ES module build imports node:http in a way that adds 5% to the
 * start-up time (see env/network/node-http.ts).
 */
const { Router } = createRequire(import.meta.url)('@koa/router') as typeof KoaRouter;

export interface AppOptions extends Omit<RouteOptions, 'bodyIdleMs' | 'stallMs' | 'lingerMs'> {
  /**
   * The node's own host names, as `name` or `name:port`: the advertised host, the listen host and any that
   * the operator adds. Loopback names are always allowed.
   */
  readonly allowedHosts?: readonly string[];
  /** A request is aborted if its body makes almost no progress for this long. */
  readonly bodyIdleMs?: number;
  /**
   * A large response is aborted if the client reads nothing for this long.
   *
   * A very slow client can look as if it reads nothing. The kernel reports progress only after a third of its
   * send buffer has drained, and that buffer can be as large as 4 MiB.
   */
  readonly answerIdleMs?: number;
  readonly lingerMs?: number;
  /** Adds the routes of the node's extension. */
  readonly extendRouter?: (router: KoaRouter.Router<HttpState>, options: RouteOptions) => void;
}

export function createApp({
  allowedHosts = [],
  bodyIdleMs = LIMITS.bodyIdleMs,
  answerIdleMs = LIMITS.answerIdleMs,
  lingerMs = LINGER_MS,
  extendRouter,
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
  extendRouter?.(router, options);
  assertScopes(router);

  const app = new Koa<HttpState>();
  app.use(metering(options));
  app.use(answers(options));
  app.use(admission(options, new WriteGuard(allowedHosts)));
  app.use(tokenTracking(options));
  app.use(strayInputCheck(options));
  app.use(router.routes());
  app.use(unrouted);
  // Log broken connections at debug level. Without this listener, Koa would print each of them.
  app.on('error', (error: unknown) =>
    options.logger.debug('a connection broke', { error: messageOf(error) }),
  );
  return app;
}

const ROUTES = [
  addDataRoutes,
  addExportRoute,
  addKeysRoute,
  addUsageRoute,
  addWatchRoute,
  addImportRoutes,
  addUndoRoute,
  addHistoryRoute,
  addStatusRoutes,
  addTrafficRoute,
  addConsoleRoute,
  addOpenApiRoute,
  addNodeRoutes,
  addOperationRoutes,
];
const LINGER_MS = 5_000;
