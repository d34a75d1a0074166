/** The routes that nodes call on each other. People may call `/wal` and `/snapshot` too. */
import type { Router } from '@koa/router';

import { untilPrefixShown, verifyStep } from '../data/until-shown.ts';
import type { HttpContext, HttpState, RouteOptions } from '../http-context.ts';
import { stampedRequestOf } from './koa-request.ts';
import { ForwardedWrites } from './forwarded-writes.ts';
import { type NodeRoute, transportRoute } from './transport-adapter.ts';

export function addNodeRoutes(router: Router<HttpState>, options: RouteOptions): void {
  const { node, certificates } = options;
  const forwardedWrites = new ForwardedWrites(options);
  router.get(
    '/wal',
    transportRoute(options, (request) => node.peers.serveLog(request)),
  );
  router.get('/snapshot', async (ctx: HttpContext) => {
    const request = stampedRequestOf(ctx, node);
    const freshness = request.head.reading;
    await untilPrefixShown(request, node, '');
    verifyStep(request, node);
    // The snapshot must include the log at least up to the position `min`. With `read=step`, the client
    // demands every acknowledged write, so `min` is this node's current position.
    const min = freshness.isSure ? node.reads.visiblePosition() : freshness.min;
    await transportRoute(options, (request) => node.peers.serveSnapshot(request, min))(ctx);
  });
  const routes: Readonly<Record<string, NodeRoute>> = {
    'POST /peer/confirm': transportRoute(options, (request) => node.peers.servePeer(request), 'endless'),
    // A replica forwards many client writes over this one request. The replica's TLS certificate is checked
    // again for each write.
    'POST /peer/writes': (ctx) =>
      transportRoute(
        options,
        async (request) =>
          node.peers.serveWrites(
            request,
            forwardedWrites.from((needed) => certificates?.check(ctx.req.socket, needed)),
          ),
        'writes',
      )(ctx),
  };
  const other = transportRoute(options, (request) => node.peers.servePeer(request));
  router.register('/peer/', ['GET', 'POST', 'PUT', 'DELETE'], (ctx: HttpContext) =>
    (routes[`${ctx.method} ${ctx.state.target.raw.split('?', 1)[0]}`] ?? other)(ctx),
  );
}
