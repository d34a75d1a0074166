/** The routes that Redis support adds to a node. `http/access` lists their permissions with all others. */
import type { AppOptions } from '../../http/app.ts';
import type { DataCallsOptions } from '../../http/data/data-calls.ts';
import type { RedisSupport } from '../primary/redis-support.ts';
import { batchCall } from './batch.ts';
import { addCacheLeaseRoute } from './cache-leases.ts';
import { collectionCall } from './collection.ts';
import { addGatewayRoutes } from './gateways.ts';
import { addQueuesRoute } from './queues.ts';
import { commandsCall } from './redis.ts';

type Routes = Required<Pick<DataCallsOptions, 'addedCalls'> & Pick<AppOptions, 'extendRouter'>>;

export function redisRoutes(redis: RedisSupport): Routes {
  return {
    addedCalls: [batchCall(redis), commandsCall(redis), collectionCall(redis)],
    extendRouter: (router, options) => {
      addQueuesRoute(router, options, redis);
      addCacheLeaseRoute(router, options, redis);
      addGatewayRoutes(router, options, redis);
    },
  };
}
