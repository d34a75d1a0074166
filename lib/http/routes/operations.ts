/** The routes with which an operator changes the cluster, such as promote, forget and rejoin. */
import { ShiplogError } from '../../base/errors.ts';
import {
  type PromoteEvent,
  type PromoteOptions,
  type PromotionRefusal,
  promoteOptionsIn,
} from '../../protocol/promotion-document.ts';
import type { TransportResponse } from '../../env/network/transport.ts';
import { callerOf } from '../access/caller.ts';
import { breakOff } from '../answer/break-off.ts';
import { wantsProgress } from '../answer/progress-lines.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { checkStrayInput } from '../middleware/stray-input-check.ts';
import { Query } from '../request/query.ts';
import { serveTransport } from './transport-adapter.ts';

type PromoteEvents = AsyncIterable<PromoteEvent> | Iterable<PromoteEvent>;

const OPERATION = { methods: ['POST'], scope: 'admin', input: { body: 'ignored' } } as const;

export const OPERATION_ROUTES: readonly KoaRoute[] = [
  {
    ...OPERATION,
    path: '/promote',
    query: ['progress'],
    input: { fields: ['force', 'acceptLoss', 'dryRun', 'expectKind'], body: 'options', ignoresQuery: true },
    handle: promote,
  },
  { ...OPERATION, path: '/forget', query: ['node'], handle: forget },
  { ...OPERATION, path: '/rejoin', input: { body: 'ignored', ignoresQuery: true }, handle: rejoin },
  { ...OPERATION, path: '/admin/failover/pause', handle: (ctx, options) => setPaused(ctx, options, true) },
  { ...OPERATION, path: '/admin/failover/resume', handle: (ctx, options) => setPaused(ctx, options, false) },
  { ...OPERATION, path: '/admin/upgrade/finish', handle: finishUpgrade },
];

function promote(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node, logger, clock } = options;
  return serveTransport(ctx, options, async (request) => {
    const body = Buffer.from((request.body as Uint8Array | undefined) ?? []).toString('utf8');
    const asked = promoteOptionsIn(body);
    checkStrayInput(ctx, options, body);
    const isStreamed = wantsProgress(new Query(ctx.state.target.search.slice(1)));
    if (!asked.isDryRun) {
      logger.info('an operator asks to promote this node', { ...callerOf(ctx), force: asked.force });
    }
    const events = node.admin.promote(asked);
    const shown = isStreamed ? events : [await outcomeOf(events, asked)];
    return responseOf(lines(shown, asked, () => breakOff(ctx.res, clock)));
  });
}

async function forget(ctx: HttpContext, { node, logger }: RouteOptions): Promise<void> {
  const parameters = new Query(ctx.state.target.search.slice(1));
  const name = parameters.get('node');
  if (name === undefined || parameters.size !== 1) {
    throw new ShiplogError('bad-request', 'name the node: /forget?node=NAME');
  }
  logger.info('an operator asks to forget a member', { ...callerOf(ctx), member: name });
  await node.admin.forget(name);
  ctx.body = 'OK';
}

async function rejoin(ctx: HttpContext, { node, logger }: RouteOptions): Promise<void> {
  logger.info('an operator asks this node to rejoin', callerOf(ctx));
  await node.admin.rejoin();
  ctx.body = 'OK';
}

async function finishUpgrade(ctx: HttpContext, { node, logger }: RouteOptions): Promise<void> {
  refuseParameters(ctx);
  logger.info('an operator asks to finish the upgrade', callerOf(ctx));
  await node.admin.finishUpgrade();
  ctx.body = 'OK';
}

function refuseParameters({ state: { target } }: HttpContext): void {
  if (target.search.length > 1) {
    throw new ShiplogError('unknown-parameter', `${target.route} takes no parameters`);
  }
}

async function setPaused(ctx: HttpContext, { node, logger }: RouteOptions, isPaused: boolean): Promise<void> {
  refuseParameters(ctx);
  logger.info(`an operator asks to ${isPaused ? 'pause' : 'resume'} automatic failover`, callerOf(ctx));
  const outcome = await node.admin.setFailoverPaused(isPaused);
  ctx.set('Content-Type', 'application/json');
  ctx.body = `${JSON.stringify(outcome)}\n`;
}

/**
 * Waits for the end of a promotion, and returns its last event.
 * @throws ShiplogError if the promotion is refused, or if a dry run shows that it would be.
 */
async function outcomeOf(events: PromoteEvents, asked: PromoteOptions): Promise<PromoteEvent> {
  let last: PromoteEvent | undefined;
  for await (const event of events) last = event;
  const failure = failureOf(last, asked);
  if (failure !== undefined) throw failure;
  return last!;
}

/** Returns undefined if a promotion's last event shows success. */
function failureOf(last: PromoteEvent | undefined, { isDryRun }: PromoteOptions): ShiplogError | undefined {
  if (last?.type === 'promoted') return undefined;
  if (last?.type === 'refused') return errorOf(last);
  if (last?.type !== 'plan' || !isDryRun) {
    return new ShiplogError('outcome-unknown', 'the promotion ended without an outcome: run shiplog status');
  }
  return last.plan.refusal === null ? undefined : errorOf(last.plan.refusal);
}

/** A refusal may have a peer's code, such as `token-required`, whose status would blame the client's request. */
function errorOf({ code, message, betterUrl, command }: PromotionRefusal): ShiplogError {
  const isOwn = code === 'outcome-unknown' || code === 'promotion-under-way' || code === 'internal';
  return new ShiplogError(isOwn ? code : 'promotion-refused', message, { extra: { betterUrl, command } });
}

function responseOf(body: TransportResponse['body']): TransportResponse {
  return {
    status: 200,
    headers: { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store' },
    body,
  };
}

/** Streams the promotion's events as they happen, one per line. The promotion continues if the client disconnects. */
async function* lines(
  events: PromoteEvents,
  asked: PromoteOptions,
  onFailure: () => Promise<void>,
): AsyncGenerator<Uint8Array> {
  let last: PromoteEvent | undefined;
  for await (last of events) yield Buffer.from(`${JSON.stringify(last)}\n`);
  if (failureOf(last, asked) !== undefined) await onFailure();
}
