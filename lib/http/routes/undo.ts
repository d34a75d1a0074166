/**
 * `POST /undo` puts the keys of a range back to what they were at an earlier moment. The format of its
 * response is in protocol/undo-document.ts.
 */
import { ShiplogError, publicErrorOf } from '../../base/errors.ts';
import { type KeyRange, rangeOfKey } from '../../protocol/key-range.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { UndoReport, UndoSample } from '../../protocol/undo-document.ts';
import { bulkChangeFields } from '../../env/observe/bulk-change.ts';
import { loggedMessage } from '../../env/observe/logged-key.ts';
import type { LogFields } from '../../env/observe/logger.ts';
import type { RunningUndo, UndoRequest } from '../../services/past/past-api.ts';
import { callerOf } from '../access/caller.ts';
import { keyOrRangeInQuery } from '../access/prefix-rules.ts';
import { DATA_HEADERS } from '../answer/data-answer.ts';
import { type Progress, ProgressLines } from '../answer/progress-lines.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import { MOMENT_EXPECTED, momentIn } from '../request/moment.ts';
import {
  BYTES_PARAMETER,
  MIN_HEADER,
  WRITE_PARAMETERS,
  acceptsBase64,
  refuseUnsynced,
} from '../request/parameters.ts';
import { type Query, RANGE_PARAMETERS } from '../request/query.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import type { RequestHead } from '../data/request-head.ts';
import { BulkRelay } from './bulk-relay.ts';
import { redirect, routeOfBulkRequest, stampedRequestOf } from './koa-request.ts';

const OWN_PARAMETERS = [
  'all',
  'key',
  'to',
  'until',
  'dry-run',
  'earlier-changes',
  'progress',
  BYTES_PARAMETER,
];

export const UNDO: KoaRoute = {
  methods: ['POST'],
  path: '/undo',
  usesKeys: true,
  endsAtHalfClose: () => true,
  scope: 'client-write',
  prefixRule: keyOrRangeInQuery,
  query: [...WRITE_PARAMETERS, ...RANGE_PARAMETERS, ...OWN_PARAMETERS],
  input: { headers: [MIN_HEADER], body: 'ignored', lacks: ['after', 'limit', 'count'] },
  handle,
};

async function handle(ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { node, clock, streams, logger, stallMs } = options;
  ctx.set(DATA_HEADERS);
  const request = stampedRequestOf(ctx, node);
  const asked = undoRequestOf(request.head);
  const hasBase64 = acceptsBase64(request.head.query);
  const route = await routeOfBulkRequest(request, node);
  if (route.kind === 'redirect') return redirect(ctx, route.primaryUrl, node);
  if (route.kind === 'forward') return await new BulkRelay(ctx, request, route.primaryUrl, options).run();

  const signal = streams.open(ctx.res, { hasWrites: true });
  const progress = new ProgressLines(ctx, { node, request, clock, stallMs });
  let undo: RunningUndo | undefined;
  const report = (): Progress => reportOf(undo!, asked.isDryRun);
  const caller = callerOf(ctx);
  const logFields = (hasEnded = true): LogFields => ({
    ...caller,
    ...logFieldsOf(undo!, asked.range, hasEnded),
  });
  try {
    await node.past.undo({ ...asked, quotaName: request.grant.quotaName, signal }, async (begun) => {
      undo = begun;
      if (!asked.isDryRun) logger.info('an undo begins', logFields(false));
      await progress.follow(() => {
        const { phase, operationsRead, keysFound } = begun;
        return { phase, operationsRead, keysFound, ...report() };
      });
    });
  } catch (error) {
    if (undo === undefined) throw error;
    logger.info('an undo broke off', { ...logFields(), reason: loggedMessage(error) });
    if (ctx.res.destroyed) throw new ClientGoneError();
    return await progress.fail(publicErrorOf(error), report());
  }
  if (!asked.isDryRun) logger.info('an undo is done', logFields());
  // The undo has succeeded, so a sample that the client can't read is no reason for an error.
  const samples = hasBase64 ? undo!.samples : undo!.samples.filter(hasOnlyText);
  const { changes, warnings } = undo!;
  await progress.end({
    type: 'done',
    ...report(),
    samples,
    ...changes,
    ...(warnings.length > 0 && { warnings }),
  });
}

function undoRequestOf({ query, parameters: { durability } }: RequestHead): Omit<UndoRequest, 'signal'> {
  const range = rangeIn(query);
  const to = momentIn(query, 'to');
  if (to === undefined) throw new ShiplogError('bad-request', `to is missing, expected ${MOMENT_EXPECTED}`);
  refuseUnsynced(durability, 'an undo');
  return {
    range,
    to,
    until: momentIn(query, 'until'),
    isDryRun: query.flag('dry-run'),
    listsEarlierChanges: query.flag('earlier-changes'),
    durability,
  };
}

function rangeIn(query: Query): KeyRange {
  const { key } = query.keyTexts(['key']);
  if (key === undefined) return query.writtenRange('undo');
  if (key === '') throw new ShiplogError('bad-key', 'key is empty, expected at least one byte');
  if ([...RANGE_PARAMETERS, 'all'].some((name) => query.has(name))) {
    throw new ShiplogError('bad-request', "key can't be combined with prefix, from, before or all");
  }
  return rangeOfKey(key);
}

function hasOnlyText({ current, old }: UndoSample): boolean {
  return current?.base64 === undefined && old?.base64 === undefined;
}

function reportOf(undo: RunningUndo, isDryRun: boolean): Omit<UndoReport, 'position'> & Progress {
  return {
    isDryRun,
    to: formatPosition(undo.to),
    toTime: undo.toWallMs === undefined ? null : new Date(undo.toWallMs).toISOString(),
    until: formatPosition(undo.until),
    positionBefore: formatPosition(undo.positionBefore),
    position: undo.position,
    counts: undo.counts,
    ...(undo.locksKept > 0 && { locksKept: undo.locksKept }),
  };
}

function logFieldsOf(undo: RunningUndo, range: KeyRange, hasEnded: boolean): LogFields {
  const { to, until, positionBefore, position, counts } = undo;
  const end = {
    keys: counts.restored + counts.reverted + counts.deleted,
    position: formatPosition(position),
  };
  return {
    to: formatPosition(to),
    until: formatPosition(until),
    ...(hasEnded && counts),
    ...bulkChangeFields({ range, positionBefore: formatPosition(positionBefore), ...(hasEnded && end) }),
  };
}
