import { expect } from 'chai';
import type { AwaitedPositions } from '../../lib/services/awaited-positions.ts';
import { type RoutingHost, WriteRouter } from '../../lib/services/write-router.ts';
import { rejectionOf } from '../env/rejection.ts';
import { BINARY } from '../support/binary-values.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { told } from '../support/forward.ts';

describe('a replica whose primary runs an earlier release', () => {
  it('forwards no binary value, and says which node to upgrade', async () => {
    // The host has no transport, so the test fails if anything is sent.
    const host = {
      clock: new FakeClock(),
      settings: () => ({ ackDefault: 'local', ackMinimum: 'local', forwardTimeoutMs: 1_000 }),
      members: () => [{ nodeId: 'a1', name: 'a', url: 'http://a', writeLevel: 4 }],
      upstreamStatus: () => ({ heartbeat: { path: ['a1'] } }),
    } as unknown as RoutingHost;
    const router = new WriteRouter(host, {} as AwaitedPositions);
    const write = { method: 'POST', target: '/set/k', headers: {}, body: BINARY, hasBinaryValue: true };
    expect(await rejectionOf(told((listener) => router.forward('http://a', write, listener)))).to.include({
      code: 'outdated-member',
      message:
        'nothing was written: the primary a runs an earlier release, which does not know binary values: upgrade it first',
    });
  });
});
