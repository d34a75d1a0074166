import type { ReadLevel } from '../call-types.ts';
import { resultOf } from '../calls/calls.ts';
import { Exchange } from '../request/exchange.ts';
import { EMPTY_READ } from '../routing/cluster-facts.ts';
import type { NodeConnection } from './past-calls.ts';
import { transportChannel } from './transport-channel.ts';

const TIMEOUT_MS = 15_000;

/**
 * Resolves once a node has every write that was acknowledged before the call, or as many as a bound demands.
 * @throws ShiplogError `not-in-step` if the node can't make sure of that.
 */
export async function catchUp(
  { transport, clock, url }: NodeConnection,
  level: ReadLevel | 'step',
): Promise<void> {
  // A read of no keys waits like any other, and works on a damaged table too.
  const read = { ...EMPTY_READ, target: `/mget?facts=true&read=${encodeURIComponent(level)}` };
  const exchange = new Exchange(transportChannel(transport, clock), url, { totalMs: TIMEOUT_MS });
  await exchange.send(read);
  await resultOf(read, exchange);
}
