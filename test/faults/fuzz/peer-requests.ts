/**
 * What nodes ask of each other, from the handshake of a stream to a promise, sent by somebody who knows the
 * checksums.
 */
import { expect } from 'chai';
import * as fc from 'fast-check';
import { crc32 } from 'node:zlib';

import { WRITE_LEVEL_HEADERS } from '../../../lib/cluster/membership/stated-level.ts';
import { ShiplogError } from '../../../lib/base/errors.ts';
import type { TransportRequest } from '../../../lib/env/network/transport.ts';
import { type Machine, MemoryCluster, handlerOf } from '../../support/memory-cluster.ts';
import { type FuzzTarget, alwaysInTheEnd } from './fuzz-target.ts';
import { type Json, spoiledJson } from './spoiled.ts';

const OTHER_ID = 'ab'.repeat(16);
/** A good promise or an opened epoch among so many changes what a node does from then on. */
const CASES_PER_CLUSTER = 250;

interface Pair {
  readonly cluster: MemoryCluster;
  readonly machines: readonly [Machine, Machine];
}

export const peers: FuzzTarget = {
  name: 'peers',
  cases: 3_750,
  open: async () => {
    let pair = await startPair();
    const { clusterId, epoch } = pair.machines[0].node.report.status();
    let count = 0;
    return {
      property: alwaysInTheEnd(
        fc.tuple(fc.nat(1), requestsTo(documentsOf(pair), { clusterId: clusterId!, epochId: epoch!.id })),
        async ([index, request]) => {
          count += 1;
          if (count % CASES_PER_CLUSTER === 0) {
            await pair.cluster.stopAll();
            pair = await startPair();
          }
          const { cluster, machines } = pair;
          await cluster.clock.until(expectAnswer(machines[index]!, request));
          expect(machines[index]!.node.report.status().state, 'it goes on').not.to.equal('failed');
        },
      ),
      close: () => pair.cluster.stopAll(),
    };
  },
};

/** Always the same ids: what is sent is made for them. */
async function startPair(): Promise<Pair> {
  const { cluster, primary, replica } = await MemoryCluster.pair();
  await primary.fill(20);
  await cluster.clock.untilTrue(() => replica.get('key19') !== undefined);
  return { cluster, machines: [primary, replica] };
}

async function expectAnswer({ node }: Machine, request: TransportRequest): Promise<void> {
  try {
    const { body } = await handlerOf(node)(request);
    const chunks = body[Symbol.asyncIterator]();
    await chunks.next();
    await chunks.return?.();
  } catch (error) {
    expect(error, (error as Error).stack).to.be.instanceOf(ShiplogError);
    expect((error as ShiplogError).status, (error as Error).message).not.to.equal(500);
  }
}

type Documents = Readonly<Record<'state' | 'promise' | 'withdraw' | 'handover' | 'fills' | 'confirm', Json>>;

function documentsOf({ machines: [primary, replica] }: Pair): Documents {
  const { nodeId, name, url, history, clusterId, epoch, members } = replica.node.report.status();
  const state = {
    nodeId,
    name,
    url,
    state: 'following',
    clusterId,
    history,
    end: { lsn: 21, chain: 0 },
    isEnded: false,
    isReady: true,
    isFollowing: true,
    promises: [],
    promisedMax: 0,
    heard: null,
    members,
  };
  const next = { number: epoch!.number + 1, id: 'cd'.repeat(16) };
  const promise = { kind: 'failover', epoch: next, targetNodeId: OTHER_ID, targetUrl: 'http://other' };
  const documents = {
    state,
    promise: { clusterId, promise, isForced: true },
    withdraw: { epoch: next, nodeId: OTHER_ID },
    handover: { clusterId, epoch: next, target: state },
    fills: { keys: ['key1', 'missing'] },
    confirm: {
      epoch: primary.node.report.status().epoch!.id,
      durable: 5,
      applied: 5,
      ready: true,
      members: 'x',
    },
  };
  return JSON.parse(JSON.stringify(documents)) as Documents;
}

function requestsTo(
  documents: Documents,
  ids: { readonly clusterId: string; readonly epochId: string },
): fc.Arbitrary<TransportRequest> {
  const document = (name: keyof Documents, path: string): fc.Arbitrary<TransportRequest> =>
    fc.tuple(spoiledJson([documents[name]]), fc.nat(20)).map(([content, luck]) => {
      const body = Buffer.from(JSON.stringify(content));
      return {
        method: 'POST',
        target: path,
        headers: { 'shiplog-crc32': (crc32(body) + (luck === 0 ? 1 : 0)).toString(16).padStart(8, '0') },
        body,
      };
    });
  const value = (...good: readonly string[]): fc.Arbitrary<string> =>
    fc.oneof(
      fc.constantFrom(...good),
      fc.constantFrom('', '0', '-1', '999999999999999', 'x', '%00', '%', '&'),
      fc.string({ maxLength: 8 }),
    );
  const query = fc.record(
    {
      after: value('0', '5', '21'),
      epoch: value(ids.epochId),
      cluster: value(ids.clusterId),
      chain: value('00000000'),
      node: value(OTHER_ID),
      name: value('other'),
      advertise: value('http://other'),
      x: value('1'),
    },
    { requiredKeys: ['after'] },
  );
  const stream = query.map((parameters) => ({
    method: 'GET',
    target: `/wal?${Object.entries(parameters)
      .map(([name, each]) => `${name}=${each}`)
      .join('&')}`,
    headers: WRITE_LEVEL_HEADERS,
  }));
  const digest = value('5', '21').map((at) => ({
    method: 'GET',
    target: `/peer/digest?at=${at}`,
    headers: {},
  }));
  return fc.oneof(
    stream,
    stream,
    digest,
    document('state', '/peer/state'),
    document('promise', '/peer/promise'),
    document('withdraw', '/peer/withdraw'),
    document('handover', '/peer/handover'),
    document('fills', '/peer/fills'),
    document('confirm', '/peer/confirm?stream=x'),
  );
}
