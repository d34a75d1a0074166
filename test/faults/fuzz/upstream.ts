/**
 * An upstream that is a good one but for one record: whoever follows it goes on, or stops for a reason that
 * it can tell.
 */
import { expect } from 'chai';

import type { TransportHandler, TransportResponse } from '../../../lib/env/network/transport.ts';
import { type Machine, MemoryCluster, handlerOf } from '../../support/memory-cluster.ts';
import { type FuzzTarget, alwaysInTheEnd } from './fuzz-target.ts';
import { spoiledControl } from './stream-bytes.ts';

/** What is told may be believed, as another list of members is: now and then all begin anew. */
const CASES_PER_CLUSTER = 50;
/** Of the cluster's time, for what a record leads to. */
const EFFECT_MS = 1_000;

/** Sent once, behind the first record of the next stream. */
interface Insertion {
  record: Buffer | undefined;
}

interface Followed {
  readonly cluster: MemoryCluster;
  readonly primary: Machine;
  readonly replica: Machine;
  readonly insertion: Insertion;
}

export const upstream: FuzzTarget = {
  name: 'upstream',
  cases: 250,
  open: async () => {
    let followed = await begin();
    let count = 0;
    return {
      property: alwaysInTheEnd(spoiledControl, async (record) => {
        count += 1;
        if (count % CASES_PER_CLUSTER === 0 || followed.replica.node.report.status().state !== 'following') {
          await followed.cluster.stopAll();
          followed = await begin();
        }
        const { cluster, primary, replica, insertion } = followed;
        insertion.record = record;
        cluster.network.cut(({ to }) => to === primary.url);
        await cluster.clock.untilTrue(() => insertion.record === undefined);
        await cluster.clock.advance(EFFECT_MS);
        const { state, fence } = replica.node.report.status();
        if (state === 'following') expect(replica.get('key9')).to.match(/^9 /);
        else expect(fence, `the replica is ${state}, and does not say why`).not.to.equal(null);
      }),
      close: () => followed.cluster.stopAll(),
    };
  },
};

async function begin(): Promise<Followed> {
  const insertion: Insertion = { record: undefined };
  const cluster = new MemoryCluster(1, (node) => withInsertion(handlerOf(node), insertion));
  const primary = cluster.machine('primary');
  await primary.start();
  await primary.fill(10);
  const replica = cluster.machine('replica', { follow: primary.url });
  await replica.start();
  await cluster.clock.untilTrue(() => replica.node.report.health().ok && replica.get('key9') !== undefined);
  return { cluster, primary, replica, insertion };
}

function withInsertion(handler: TransportHandler, insertion: Insertion): TransportHandler {
  return async (request): Promise<TransportResponse> => {
    const response = await handler(request);
    return request.target.startsWith('/wal')
      ? { ...response, body: inserted(response.body, insertion) }
      : response;
  };
}

async function* inserted(body: AsyncIterable<Uint8Array>, insertion: Insertion): AsyncGenerator<Uint8Array> {
  for await (const chunk of body) {
    yield chunk;
    const { record } = insertion;
    insertion.record = undefined;
    if (record !== undefined) yield record;
  }
}
