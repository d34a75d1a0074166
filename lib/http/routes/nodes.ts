/** The routes that nodes call on each other. People may call `/wal` and `/snapshot` too. */
import { untilBackupShown, verifyStep } from '../data/until-shown.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { READ_PARAMETERS } from '../request/parameters.ts';
import { stampedRequestOf } from './koa-request.ts';
import { serveTransport } from './transport-adapter.ts';

const endsAtHalfClose = (): boolean => true;

export const NODE_ROUTES: readonly KoaRoute[] = [
  {
    methods: ['GET'],
    path: '/wal',
    scope: 'replication',
    streamsLog: true,
    endsAtHalfClose,
    handle: serveLog,
  },
  // Backups download a snapshot. It has the same rows as an export of all keys, so it needs no wider scope.
  {
    methods: ['GET'],
    path: '/snapshot',
    scope: 'client-read',
    query: READ_PARAMETERS,
    endsAtHalfClose,
    handle: serveSnapshot,
  },
  {
    methods: ['GET', 'POST', 'PUT', 'DELETE'],
    path: '/peer/',
    scope: 'replication',
    endsAtHalfClose,
    handle: servePeer,
  },
];

function serveLog(ctx: HttpContext, options: RouteOptions): Promise<void> {
  return serveTransport(ctx, options, (request) => options.node.peers.serveLog(request));
}

async function serveSnapshot(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node } = options;
  const request = stampedRequestOf(ctx, node);
  const freshness = request.head.parameters;
  await untilBackupShown(request, node, '', freshness);
  verifyStep(request, node);
  // With `read=step`, the snapshot must hold every acknowledged write.
  const min = freshness.level === 'step' ? node.reads.visiblePosition() : freshness.min;
  await serveTransport(ctx, options, (request) => node.peers.serveSnapshot(request, min));
}

function servePeer(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node, certificates, forwardedWrites } = options;
  const name = `${ctx.method} ${ctx.state.target.raw.split('?', 1)[0]}`;
  if (name === 'POST /peer/writes') {
    // This one request carries many clients' writes. The replica's certificate is checked for each.
    const execute = forwardedWrites.from((needed) => certificates?.check(ctx.req.socket, needed));
    return serveTransport(
      ctx,
      options,
      async (request) => node.peers.serveWrites(request, execute),
      'writes',
    );
  }
  const bodyKind = name === 'POST /peer/confirm' ? 'endless' : 'whole';
  return serveTransport(ctx, options, (request) => node.peers.servePeer(request), bodyKind);
}
