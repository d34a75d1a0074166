import { crc32 } from 'node:zlib';
import { expect } from 'chai';
import { rejectionOf } from '../../env/rejection.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';

/**
 * Found by `npm run torture -- --only fuzz`: each of these was answered with 500, as if the node were at
 * fault.
 */
describe('an invalid document from a peer', () => {
  const epoch = { number: 2, id: 'cd'.repeat(16) };
  const [nodeId, url] = ['ab'.repeat(16), 'http://other'];
  const state = {
    nodeId,
    name: 'other',
    url,
    state: 'following',
    clusterId: null,
    history: [],
    end: { lsn: 0, chain: 0 },
    promises: [],
    heard: null,
  };
  const cases: readonly (readonly [title: string, path: string, content: unknown])[] = [
    ['null', '/peer/withdraw', null],
    ['a list of members with a hole', '/peer/state', { ...state, members: [null] }],
    [
      'a cluster id that can not be shown',
      '/peer/promise',
      {
        clusterId: { toString: 1 },
        promise: { kind: 'failover', epoch, targetNodeId: nodeId, targetUrl: url },
      },
    ],
  ];
  for (const [title, target, content] of cases) {
    it(`is refused: ${title}`, async () => {
      const cluster = new MemoryCluster();
      const machine = cluster.machine('primary');
      const node = await machine.start();
      const body = Buffer.from(JSON.stringify(content));
      const headers = { 'shiplog-crc32': crc32(body).toString(16).padStart(8, '0') };
      expect(
        (
          await rejectionOf(
            cluster.clock.until(node.peers.servePeer({ method: 'POST', target, headers, body })),
          )
        ).name,
      ).to.equal('ShiplogError');
      await machine.stop();
    });
  }
});
