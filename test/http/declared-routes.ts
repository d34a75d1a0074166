/** The routes of a node with Redis support, for tests that read their declarations and run no handler. */
import { koaRoutes } from '../../lib/http/app.ts';
import { dataCalls } from '../../lib/http/data/data-calls.ts';
import type { Route } from '../../lib/http/route.ts';
import type { RedisSupport } from '../../lib/redis/primary/redis-support.ts';
import { redisCalls, redisRoutes } from '../../lib/redis/routes/redis-routes.ts';
import { FakeClock } from '../support/fake-clock.ts';

const REDIS = {} as RedisSupport;

export const ALL_ROUTES: readonly Route[] = [
  ...dataCalls(redisCalls(REDIS)),
  ...koaRoutes(),
  ...redisRoutes(REDIS, new FakeClock()),
];

/** Maps a name such as `GET /get/` to its route. */
export const DECLARED_ROUTES: ReadonlyMap<string, Route> = new Map(
  ALL_ROUTES.flatMap((route) => route.methods.map((method) => [`${method} ${route.path}`, route] as const)),
);
