import type { ReadOptions } from '../../client/call-types.ts';
import { type WholeCollection, collectionCall, readWholeCollection } from './collection-call.ts';
import { resultOf } from '../../client/calls/calls.ts';
import { Exchange } from '../../client/request/exchange.ts';
import type { NodeConnection } from '../../client/admin/past-calls.ts';
import { transportChannel } from '../../client/admin/transport-channel.ts';

const PAGE_TIMEOUT_MS = 15_000;

/**
 * Reads all members of a Redis collection from one node.
 * @throws the errors of `readWholeCollection`; `damages-collection`.
 */
export function readCollection(
  node: NodeConnection,
  key: string,
  { min }: ReadOptions,
): Promise<WholeCollection> {
  const channel = transportChannel(node.transport, node.clock);
  return readWholeCollection(async (request) => {
    const call = collectionCall(key, { ...request, min });
    const exchange = new Exchange(channel, node.url, { totalMs: PAGE_TIMEOUT_MS });
    await exchange.send(call);
    return resultOf(call, exchange);
  });
}
