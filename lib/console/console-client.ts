import { collectionCall } from '../client/calls/collection-call.ts';
import { redisCall } from '../client/calls/redis-call.ts';
import { Client } from '../client/client.ts';
import { Nodes } from '../client/nodes.ts';
import type { CollectionPage, CollectionRequest } from '../protocol/collection-document.ts';
import type { RedisRequest, RedisResponse } from '../protocol/redis-document.ts';

/** A client of the node that served this page. It adds the inner routes for collections to the public calls. */
export class ConsoleClient extends Client {
  constructor(token: string | undefined) {
    super(new Nodes([location.origin], { token }));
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
