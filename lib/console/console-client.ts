import { collectionCall } from '../redis/client/collection-call.ts';
import { redisCall } from '../redis/client/redis-call.ts';
import { Client } from '../client/client.ts';
import { Nodes, type NodesOptions } from '../client/nodes.ts';
import type { CollectionPage, CollectionRequest } from '../redis/protocol/collection-document.ts';
import type { RedisRequest, RedisResponse } from '../redis/protocol/redis-document.ts';

/** The URL of the node that served this module as `console/console/…`. Behind a proxy, it may have a path. */
export const NODE_URL = new URL('../..', import.meta.url).href.slice(0, -1);

/** A client of the node that served this page. It adds the inner routes for collections to the public calls. */
export class ConsoleClient extends Client {
  constructor(options: Pick<NodesOptions, 'token' | 'allowStale'>) {
    super(new Nodes([NODE_URL], options));
  }

  /** Returns undefined if the key holds no collection. */
  readMembers(
    key: string,
    request: CollectionRequest,
    signal?: AbortSignal,
  ): Promise<CollectionPage | undefined> {
    return this.session.run(collectionCall(key, request), { signal });
  }

  /** Lets the primary run commands that write this key. */
  runRedis(key: string, request: RedisRequest): Promise<RedisResponse> {
    const terms = { keys: [key], anyKeyUnder: undefined, mayFill: false };
    return this.session.run(redisCall(JSON.stringify(request), terms), {});
  }
}
