import { resultOf } from '../calls/calls.ts';
import { Exchange } from '../request/exchange.ts';
import { EMPTY_READ } from '../routing/cluster-facts.ts';
import type { NodeConnection } from './past-calls.ts';
import { transportChannel } from './transport-channel.ts';

const TIMEOUT_MS = 15_000;
/** A read of no keys waits like any other, and works on a damaged table too. */
const CURRENT_READ = { ...EMPTY_READ, target: '/mget?facts=true&read=current' };

/**
 * Resolves once a node has every write that was acknowledged before the call.
 * @throws ShiplogError `not-in-step` if the node can't make sure of that.
 */
export async function catchUp({ transport, clock, url }: NodeConnection): Promise<void> {
  const exchange = new Exchange(transportChannel(transport, clock), url, { totalMs: TIMEOUT_MS });
  await exchange.send(CURRENT_READ);
  await resultOf(CURRENT_READ, exchange);
}
