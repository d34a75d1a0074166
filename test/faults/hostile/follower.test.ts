/** Somebody with a valid token follows the primary, and lies about who it is and what it has. */
import { expect } from 'chai';
import { WRITE_LEVEL_HEADERS } from '../../../lib/cluster/membership/stated-level.ts';
import { LIMITS } from '../../../lib/base/limits.ts';
import type { TransportResponse } from '../../../lib/env/network/transport.ts';
import { encodeControl } from '../../../lib/cluster/replication/stream-protocol.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { EVIL_ID, EVIL_URL } from './hostile-upstream.ts';
import { executeSingle } from '../../support/execute.ts';
import { encodeConfirmation } from '../../cluster/replication/encode-confirmation.ts';

describe('a hostile follower', () => {
  let cluster: MemoryCluster;
  let primary: Machine;
  let replica: Machine;

  beforeEach(async () => {
    ({ cluster, primary, replica } = await MemoryCluster.pair());
    await cluster.clock.untilTrue(() =>
      primary.node.report.status().members.every(({ isSettled }) => isSettled === true),
    );
  });

  afterEach(() => cluster.stopAll());

  /** `GET /wal` as a node asks for it. */
  function follow(parameters: Readonly<Record<string, string>>): Promise<TransportResponse> {
    const query = new URLSearchParams({ after: '0', name: 'evil', advertise: EVIL_URL, ...parameters });
    return primary.node.peers.serveLog({
      method: 'GET',
      target: `/wal?${query.toString()}`,
      headers: WRITE_LEVEL_HEADERS,
    });
  }

  it('cannot impersonate the primary or a connected replica', async () => {
    const { members } = primary.node.report.status();
    for (const { node } of [primary, replica]) {
      expect(await rejectionOf(follow({ node: node.nodeId }))).to.include({ code: 'duplicate-node' });
    }
    expect(primary.node.report.status().members).to.deep.equal(members);
  });

  it('confirms no write that it was not sent, whatever it says', async () => {
    const response = await follow({ node: EVIL_ID });
    const chunks = response.body[Symbol.asyncIterator]();
    const isSent = Promise.withResolvers<void>();
    const isConfirmed = Promise.withResolvers<void>();
    async function* confirmations(): AsyncGenerator<Uint8Array> {
      await isSent.promise;
      const { epoch } = primary.node.report.status();
      for (const lsn of [1e15, Number.MAX_SAFE_INTEGER]) {
        yield encodeConfirmation({
          epochId: epoch!.id,
          durableLsn: lsn,
          appliedLsn: lsn,
          isReady: true,
        });
      }
      isConfirmed.resolve();
      await new Promise(() => {});
    }
    void primary.node.peers.servePeer({
      method: 'POST',
      target: `/peer/confirm?stream=${response.headers['shiplog-stream']}`,
      headers: {},
      body: confirmations(),
    });
    await cluster.clock.untilTrue(() => replica.node.report.status().members.length === 3);
    await chunks.next();
    isSent.resolve();
    await isConfirmed.promise;
    cluster.network.partition(primary.url, replica.url);
    const refused = await cluster.clock.until(
      rejectionOf(
        executeSingle(
          primary.node.writes,
          { kind: 'put', key: 'k', value: 'v' },
          {},
          { ack: 1, timeoutMs: 2_000 },
        ),
      ),
    );
    expect(refused).to.include({ code: 'ack-timeout' });
    expect(primary.node.report.status().followers.find(({ nodeId }) => nodeId === EVIL_ID)!.durable).to.match(
      /-0$/,
    );
  });

  it('cannot claim a position without its chain checksum', async () => {
    await primary.fill(10);
    const { epoch } = primary.node.report.status();
    expect(await rejectionOf(follow({ node: EVIL_ID, after: '11' }))).to.include({ code: 'bad-request' });
    expect(await rejectionOf(follow({ node: EVIL_ID, after: '11', epoch: epoch!.id }))).to.include({
      code: 'bad-request',
    });
    expect(
      await rejectionOf(follow({ node: EVIL_ID, after: '11', epoch: epoch!.id, chain: '00000000' })),
    ).to.include({ code: 'chain-mismatch' });
  });

  it('cannot make the list of members too long for the others to read', async () => {
    // Each of these characters takes six when it is written as JSON.
    expect(
      await rejectionOf(follow({ node: EVIL_ID, advertise: `http://${'\u0001'.repeat(256)}` })),
    ).to.include({ code: 'bad-request' });
    const members = Array.from({ length: LIMITS.membersMax }, (_, index) => ({
      nodeId: String(index).padStart(32, '0'),
      name: 'n'.repeat(128),
      url: `https://${'u'.repeat(256)}`,
      isSettled: true,
    }));
    const hello = encodeControl({
      kind: 'hello',
      streamId: EVIL_ID,
      clusterId: EVIL_ID,
      nodeId: EVIL_ID,
      nodeName: 'n'.repeat(128),
      members,
    });
    // A node's state has more beside them.
    expect(hello.length).to.be.below(0.75 * LIMITS.controlPayloadBytesMax);
  });
});
