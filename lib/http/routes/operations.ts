/** The routes with which an operator changes the cluster, such as promote, forget and rejoin. */
import type { Router } from '@koa/router';

import { ShiplogError } from '../../base/errors.ts';
import { promoteOptionsIn } from '../../protocol/promotion-document.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import type { AdminApi } from '../../node/node-api.ts';
import type { HttpContext, HttpState, RouteOptions } from '../http-context.ts';
import { Query } from '../request/query.ts';
import { transportRoute } from './transport-adapter.ts';

export function addOperationRoutes(router: Router<HttpState>, options: RouteOptions): void {
  const { admin } = options.node;
  router.post(
    '/promote',
    transportRoute(options, async (request) => promote(admin, request)),
  );

  router.post('/forget', async (ctx: HttpContext) => {
    const parameters = new Query(ctx.state.target.search.slice(1));
    const name = parameters.get('node');
    if (name === undefined || parameters.size !== 1) {
      throw new ShiplogError('bad-request', 'name the node: /forget?node=NAME');
    }
    await admin.forget(name);
    ctx.body = 'OK';
  });

  router.post('/rejoin', async (ctx: HttpContext) => {
    await admin.rejoin();
    ctx.body = 'OK';
  });

  router.post('/admin/failover/pause', (ctx: HttpContext) => setFailoverPaused(ctx, admin, true));
  router.post('/admin/failover/resume', (ctx: HttpContext) => setFailoverPaused(ctx, admin, false));
}

async function setFailoverPaused(ctx: HttpContext, admin: AdminApi, isPaused: boolean): Promise<void> {
  if (ctx.state.target.search.length > 1) {
    throw new ShiplogError('unknown-parameter', `${ctx.state.target.route} takes no parameters`);
  }
  const outcome = await admin.setFailoverPaused(isPaused);
  ctx.set('Content-Type', 'application/json');
  ctx.body = `${JSON.stringify(outcome)}\n`;
}

/**
 * Streams the promotion's events as they happen, one per line. The promotion continues if the client
 * disconnects.
 */
function promote(admin: AdminApi, { body }: TransportRequest): TransportResponse {
  const events = admin.promote(
    promoteOptionsIn(Buffer.from((body as Uint8Array | undefined) ?? []).toString('utf8')),
  );
  return {
    status: 200,
    headers: { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store' },
    body: lines(events),
  };
}

async function* lines(events: AsyncIterable<unknown>): AsyncGenerator<Uint8Array> {
  for await (const event of events) yield Buffer.from(`${JSON.stringify(event)}\n`);
}
