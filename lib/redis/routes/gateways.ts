/** Gateways report to `POST /gateways`, and the console reads `GET /gateways`: see redis/protocol/gateway-document.ts. */
import * as v from 'valibot';

import { ShiplogError } from '../../base/errors.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import { ID, WHOLE_NUMBER, validated } from '../../base/schema.ts';
import type { Clock } from '../../env/time/clock.ts';
import { keysInBody, noKeys } from '../../http/access/prefix-rules.ts';
import { GATEWAYS_ROUTE, type GatewayReport, type GatewaysDocument } from '../protocol/gateway-document.ts';
import type { HttpContext, KoaRoute } from '../../http/http-context.ts';
import { GatewayRoster } from './gateway-roster.ts';
import { boundsOf } from '../../http/data/many-keys.ts';
import { readJsonBody } from '../../http/routes/koa-request.ts';
import { FRESH } from '../../http/routes/status.ts';
import type { RedisSupport } from '../primary/redis-support.ts';

const HIT_COUNTS = v.object({ hits: WHOLE_NUMBER, misses: WHOLE_NUMBER });
const REPORT: v.GenericSchema<unknown, GatewayReport> = v.object({
  id: ID,
  name: v.pipe(v.string(), v.maxLength(512)),
  prefix: v.pipe(
    v.string(),
    v.maxBytes(LIMITS.keyBytesMax),
    v.check((text) => text.isWellFormed()),
  ),
  connections: WHOLE_NUMBER,
  windowMs: WHOLE_NUMBER,
  commands: WHOLE_NUMBER,
  keyspace: HIT_COUNTS,
  nearCache: v.nullable(HIT_COUNTS),
});
const BODY_BOUNDS = boundsOf(16 * KIB);
const BODY_SHAPE = { depthMax: 3, entriesMax: 256 };

/** A gateway that only reads reports too. A report names a prefix of keys, so a monitor may not see it. */
export function gatewayRoutes(redis: RedisSupport, clock: Clock): readonly KoaRoute[] {
  const roster = new GatewayRoster(clock);
  const noteReport: KoaRoute['handle'] = async (ctx, options) => {
    const report = validated(REPORT, await readJsonBody(ctx, options, BODY_BOUNDS, BODY_SHAPE));
    if (report === undefined) throw new ShiplogError('bad-request', "the body is not a gateway's report");
    // The token of any gateway covers its database 0.
    ctx.state.grant.checkKey(`${report.prefix}0/`);
    roster.note(report, ctx.state.grant);
    redis.notePrefix(report.prefix);
    show(ctx, {});
  };
  const showRoster = (ctx: HttpContext): void =>
    show(ctx, { gateways: roster.shownTo(ctx.state.grant) } satisfies GatewaysDocument);
  return [
    {
      methods: ['POST'],
      path: GATEWAYS_ROUTE,
      scope: 'client-read',
      prefixRule: keysInBody,
      handle: noteReport,
    },
    // The roster leaves out the gateways of other sites.
    { methods: ['GET'], path: GATEWAYS_ROUTE, scope: 'client-read', prefixRule: noKeys, handle: showRoster },
  ];
}

function show(ctx: HttpContext, document: object): void {
  ctx.set({ ...FRESH, 'Content-Type': 'application/json' });
  ctx.body = `${JSON.stringify(document)}\n`;
}
