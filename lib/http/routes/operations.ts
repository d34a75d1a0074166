/** The routes with which an operator changes the cluster, such as promote, forget and rejoin. */
import type { Router } from '@koa/router';

import { ShiplogError } from '../../base/errors.ts';
import { type PromoteOptions, promoteOptionsIn } from '../../protocol/promotion-document.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import { callerOf } from '../access/caller.ts';
import type { HttpContext, HttpState, RouteOptions } from '../http-context.ts';
import { Query } from '../request/query.ts';
import { transportRoute } from './transport-adapter.ts';

export function addOperationRoutes(router: Router<HttpState>, options: RouteOptions): void {
  const { logger } = options;
  const { admin } = options.node;

  router.post('/promote', (ctx: HttpContext) =>
    transportRoute(options, async (request) => {
      const asked = promoteOptionsOf(request);
      if (!asked.isDryRun) {
        logger.info('an operator asks to promote this node', { ...callerOf(ctx), force: asked.force });
      }
      return responseOf(admin.promote(asked));
    })(ctx),
  );

  router.post('/forget', async (ctx: HttpContext) => {
    const parameters = new Query(ctx.state.target.search.slice(1));
    const name = parameters.get('node');
    if (name === undefined || parameters.size !== 1) {
      throw new ShiplogError('bad-request', 'name the node: /forget?node=NAME');
    }
    logger.info('an operator asks to forget a member', { ...callerOf(ctx), member: name });
    await admin.forget(name);
    ctx.body = 'OK';
  });

  router.post('/rejoin', async (ctx: HttpContext) => {
    logger.info('an operator asks this node to rejoin', callerOf(ctx));
    await admin.rejoin();
    ctx.body = 'OK';
  });

  router.post('/admin/failover/pause', (ctx: HttpContext) => setFailoverPaused(ctx, options, true));
  router.post('/admin/failover/resume', (ctx: HttpContext) => setFailoverPaused(ctx, options, false));
}

async function setFailoverPaused(
  ctx: HttpContext,
  { node, logger }: RouteOptions,
  isPaused: boolean,
): Promise<void> {
  if (ctx.state.target.search.length > 1) {
    throw new ShiplogError('unknown-parameter', `${ctx.state.target.route} takes no parameters`);
  }
  logger.info(`an operator asks to ${isPaused ? 'pause' : 'resume'} automatic failover`, callerOf(ctx));
  const outcome = await node.admin.setFailoverPaused(isPaused);
  ctx.set('Content-Type', 'application/json');
  ctx.body = `${JSON.stringify(outcome)}\n`;
}

function promoteOptionsOf({ body }: TransportRequest): PromoteOptions {
  return promoteOptionsIn(Buffer.from((body as Uint8Array | undefined) ?? []).toString('utf8'));
}

/**
 * Streams the promotion's events as they happen, one per line. The promotion continues if the client
 * disconnects.
 */
function responseOf(events: AsyncIterable<unknown>): TransportResponse {
  return {
    status: 200,
    headers: { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store' },
    body: lines(events),
  };
}

async function* lines(events: AsyncIterable<unknown>): AsyncGenerator<Uint8Array> {
  for await (const event of events) yield Buffer.from(`${JSON.stringify(event)}\n`);
}
