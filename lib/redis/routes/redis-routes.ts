/** The routes that Redis support adds to a node. */
import type { Clock } from '../../env/time/clock.ts';
import type { CallExtension } from '../../http/data/data-calls.ts';
import type { KoaRoute } from '../../http/http-context.ts';
import type { RedisSupport } from '../primary/redis-support.ts';
import { parseBatch } from './batch.ts';
import { cacheLeaseRoute } from './cache-leases.ts';
import { collectionCall } from './collection.ts';
import { gatewayRoutes } from './gateways.ts';
import { queuesRoute } from './queues.ts';
import { commandsCall } from './redis.ts';

export function redisCalls(redis: RedisSupport): CallExtension {
  return {
    calls: [commandsCall(redis), collectionCall(redis)],
    parseBatch: (call, body) => parseBatch(redis, call, body!),
  };
}

export function redisRoutes(redis: RedisSupport, clock: Clock): readonly KoaRoute[] {
  return [queuesRoute(redis), cacheLeaseRoute(redis), ...gatewayRoutes(redis, clock)];
}
