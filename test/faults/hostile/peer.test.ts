/** Somebody with a valid token takes part in what nodes ask of each other, and means no good. */
import { expect } from 'chai';
import { WRITE_LEVEL_HEADERS } from '../../../lib/cluster/membership/stated-level.ts';
import { LIMITS, MIB } from '../../../lib/base/limits.ts';
import type { TransportRequest } from '../../../lib/env/network/transport.ts';
import { PeerCalls, peerAnswer } from '../../../lib/cluster/peers/peer-calls.ts';
import { promote, stateOf, threeNodes, untilEqual } from '../../cluster/promotion/three-nodes.ts';
import { rejectionOf } from '../../env/rejection.ts';
import type { Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { EVIL_ID, EVIL_URL } from './hostile-upstream.ts';
import { collectGarbage } from '../../support/collect-garbage.ts';

describe('a hostile peer', () => {
  let cluster: MemoryCluster;
  let a: Machine;
  let b: Machine;
  let c: Machine;

  beforeEach(async () => {
    ({ cluster, a, b, c } = await threeNodes());
    await a.fill(10);
    await untilEqual(cluster, a, b, c);
  });

  afterEach(() => cluster.stopAll());

  function ask({ url }: Machine, path: string, content: unknown): Promise<unknown> {
    const calls = new PeerCalls({ transport: cluster.network.transportOf(EVIL_URL), clock: cluster.clock });
    return cluster.clock.until(calls.ask(url, path, content, 5_000));
  }

  /** What a node of this cluster could say. */
  function state(more: Readonly<Record<string, unknown>> = {}): Record<string, unknown> {
    const { clusterId, history, members } = b.node.report.status();
    return {
      nodeId: EVIL_ID,
      name: 'evil',
      url: EVIL_URL,
      state: 'following',
      clusterId,
      history,
      end: { lsn: 1, chain: 1 },
      isEnded: false,
      isReady: true,
      isFollowing: false,
      promises: [],
      promisedMax: 0,
      heard: null,
      members,
      ...more,
    };
  }

  function promise(number: number, id = EVIL_ID): Record<string, unknown> {
    return {
      clusterId: b.node.report.status().clusterId,
      promise: { kind: 'failover', epoch: { number, id }, targetNodeId: EVIL_ID, targetUrl: EVIL_URL },
      isForced: true,
    };
  }

  it('is forgotten if it reports very many node ids (slow)', async () => {
    const members = Array.from({ length: LIMITS.membersMax }, (_, index) => ({
      nodeId: String(index).padStart(32, '0'),
      name: `${index}`.padEnd(100, 'n'),
      url: `http://${index}/`.padEnd(250, 'u'),
    }));
    const before = heapBytes();
    for (let index = 0; index < 150; index += 1) {
      // Without letting time pass: nobody looks at what was told meanwhile.
      await b.node.peers.servePeer(
        callOf('/peer/state', state({ nodeId: String(index).padStart(32, 'e'), members })),
      );
    }
    expect((heapBytes() - before) / MIB).to.be.below(40);
  });

  it('cannot keep a promotion discovering new members forever', async () => {
    let asked = 0;
    const others = (from: number): unknown[] =>
      Array.from({ length: 50 }, (_, index) => ({
        nodeId: String(from + index).padStart(32, '0'),
        name: 'evil',
        url: `${EVIL_URL}/${from + index}`,
      }));
    // It joins, so that it is asked; and each of its names knows of others.
    const answer = (nodeId: string) => async () => {
      asked += 1;
      const more = others(1 + asked * 50) as { nodeId: string; url: string }[];
      for (const member of more) cluster.network.listen(member.url, answer(member.nodeId));
      return peerAnswer(state({ nodeId, members: more }));
    };
    cluster.network.listen(EVIL_URL, answer(EVIL_ID));
    const stream = await a.node.peers.serveLog({
      method: 'GET',
      target: `/wal?node=${EVIL_ID}&name=evil&advertise=${EVIL_URL}`,
      headers: WRITE_LEVEL_HEADERS,
    });
    await a.node.peers.servePeer({
      method: 'POST',
      target: `/peer/confirm?stream=${stream.headers['shiplog-stream']}`,
      headers: {},
      body: (async function* () {})(),
    });
    await cluster.clock.untilTrue(() => b.node.report.status().members.length === 4);
    await stream.body[Symbol.asyncIterator]().return?.();
    expect(await promote(cluster, b, { isDryRun: true })).to.include({ type: 'plan' });
    expect(asked).to.be.at.most(2 * LIMITS.membersMax);
  });

  it('cannot make the numbers of epochs run out', async () => {
    for (const number of [Number.MAX_SAFE_INTEGER, 1e12]) {
      expect(await rejectionOf(ask(b, '/peer/promise', promise(number)))).to.include({
        code: 'promotion-refused',
      });
      const handover = {
        clusterId: b.node.report.status().clusterId,
        epoch: { number, id: EVIL_ID },
        target: state({ nodeId: b.node.nodeId, end: { lsn: 11, chain: 1 } }),
      };
      expect(await rejectionOf(ask(a, '/peer/handover', handover))).to.include({ code: 'promotion-refused' });
      await ask(
        b,
        '/peer/state',
        state({
          promises: [promise(number)['promise']],
          heard: { epoch: { number, id: EVIL_ID }, lsn: 1, primaryNodeId: EVIL_ID },
        }),
      );
    }
    expect(await promote(cluster, b))
      .to.include({ type: 'promoted', kind: 'switchover' })
      .and.to.have.nested.property('epoch.number', 2);
  });

  it('cannot make a node store an unbounded number of votes', async () => {
    const refusals: unknown[] = [];
    for (let number = 2; number < 102; number += 1) {
      const refusal = await ask(b, '/peer/promise', promise(number, String(number).padStart(32, '0'))).then(
        () => undefined,
        (error: unknown) => error,
      );
      if (refusal !== undefined) refusals.push(refusal);
    }
    expect(refusals.length).to.be.above(30);
    expect(refusals[0])
      .to.include({ code: 'promotion-refused' })
      .and.to.have.property('message')
      .that.contains('never finished');
    // The primary goes beyond them all, by the command that its refusal names, and the replica follows it
    // again.
    expect(await promote(cluster, a)).to.include({
      type: 'refused',
      command: 'bin/promote http://a --force --accept-loss 0',
    });
    expect(await promote(cluster, a, { force: true, acceptLoss: 0 })).to.include({ type: 'promoted' });
    await cluster.clock.untilTrue(() => stateOf(b) === 'following');
    await untilEqual(cluster, a, b, c);
  });
});

/** As it reaches a node: an answer has the same parts. */
function callOf(target: string, content: unknown): TransportRequest {
  const { headers, body } = peerAnswer(content);
  return { method: 'POST', target, headers, body };
}

function heapBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}
