/**
 * `POST /borrow` is the long poll of a gateway's near cache. redis/protocol/cache-lease-document.ts describes its
 * messages.
 */
import * as v from 'valibot';

import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { ID, WHOLE_NUMBER, validated } from '../../base/schema.ts';
import {
  type CacheLeaseAnswer,
  type CacheLeasePoll,
  POLL_KEYS_MAX,
} from '../protocol/cache-lease-document.ts';
import { keysInBody } from '../../http/access/prefix-rules.ts';
import { boundsOf } from '../../http/data/many-keys.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../../http/http-context.ts';
import { readJsonBody } from '../../http/routes/koa-request.ts';
import { FRESH } from '../../http/routes/status.ts';
import type { RedisSupport } from '../primary/redis-support.ts';

const KEY = v.pipe(v.string(), v.nonEmpty(), v.maxBytes(LIMITS.keyBytesMax));
const SHORT_TEXT = v.pipe(v.string(), v.maxLength(512));
const OFFER = v.object({ key: KEY, position: v.nullable(SHORT_TEXT), deadlineMs: v.nullable(v.number()) });
const POLL: v.GenericSchema<unknown, CacheLeasePoll> = v.object({
  borrowerId: ID,
  name: SHORT_TEXT,
  number: WHOLE_NUMBER,
  basisId: v.optional(SHORT_TEXT),
  wantsLease: v.boolean(),
  hits: WHOLE_NUMBER,
  returns: v.pipe(v.array(KEY), v.maxLength(POLL_KEYS_MAX)),
  offers: v.pipe(v.array(OFFER), v.maxLength(POLL_KEYS_MAX)),
});
/** JSON takes up to six bytes for each byte of a key. */
const BODY_BOUNDS = boundsOf(2 * POLL_KEYS_MAX * 7 * LIMITS.keyBytesMax);
const BODY_SHAPE = { depthMax: 3, entriesMax: 16 * POLL_KEYS_MAX };

export function cacheLeaseRoute(redis: RedisSupport): KoaRoute {
  return {
    methods: ['POST'],
    path: '/borrow',
    scope: 'client-read',
    prefixRule: keysInBody,
    // A gateway asks any of its nodes. A replica's 503 just tells it to find the primary.
    probeStatus: 503,
    handle: (ctx, options) => handle(redis, ctx, options),
  };
}

async function handle(redis: RedisSupport, ctx: HttpContext, options: RouteOptions): Promise<void> {
  const poll = validated(POLL, await readJsonBody(ctx, options, BODY_BOUNDS, BODY_SHAPE));
  if (poll === undefined) throw new ShiplogError('bad-request', "the body is not a gateway's poll");
  for (const { key } of poll.offers) ctx.state.grant.checkKey(key);
  const answer: CacheLeaseAnswer = mayWrite(ctx)
    ? await redis.pollCacheLease(poll)
    : { refusal: 'the access token may not write' };
  ctx.set({ ...FRESH, 'Content-Type': 'application/json' });
  ctx.body = `${JSON.stringify(answer)}\n`;
}

/**
 * A cache lease can delay writes to the leased key, so it needs a token that could write that key. A
 * read-only gateway has made no mistake, so the node declines its poll without an error status.
 */
function mayWrite({ req, state }: HttpContext): boolean {
  try {
    state.access().check(req.headers.authorization, 'client-write');
    return true;
  } catch (error) {
    if (isShiplogError(error, 'scope-required')) return false;
    throw error;
  }
}
