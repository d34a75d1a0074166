import { WRITE_KINDS, type WriteKind } from '../../protocol/write-level.ts';
import { resultOf } from '../calls/calls.ts';
import { Exchange } from '../request/exchange.ts';
import { ClusterFacts } from '../routing/cluster-facts.ts';
import type { NodeConnection } from './past-calls.ts';
import { transportChannel } from './transport-channel.ts';

const TIMEOUT_MS = 15_000;

/** Asks one node whether all members know a kind of write. A node that is too old for the question says no. */
export async function allMembersKnow(node: NodeConnection, kind: WriteKind): Promise<boolean> {
  const channel = transportChannel(node.transport, node.clock);
  const facts = new ClusterFacts(async (call) => {
    const exchange = new Exchange(channel, node.url, { totalMs: TIMEOUT_MS });
    await exchange.send(call);
    return resultOf(call, exchange);
  });
  return (await facts.lowestWriteLevel()) >= WRITE_KINDS[kind].level;
}
