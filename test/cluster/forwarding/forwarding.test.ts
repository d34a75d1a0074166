import { expect } from 'chai';

import { MIB } from '../../../lib/base/limits.ts';
import { type Transport, TransportError, bodyOf } from '../../../lib/env/network/transport.ts';
import { Forwarding, type ForwardingOptions } from '../../../lib/cluster/forwarding/forwarding.ts';
import type { WriteRoute } from '../../../lib/cluster/forwarding/forwarded-write.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { told } from '../../support/forward.ts';

const WRITE = { method: 'POST', target: '/set/k', headers: {}, body: Buffer.from('v') };

/** Of a replica whose primary takes no writes over a lasting connection. */
function forwardingOver(transport: Transport, options: Partial<ForwardingOptions> = {}): Forwarding {
  const peerTransport: Transport = {
    request: () => Promise.reject(new TransportError('no channel', { mayHaveArrived: false })),
    close: async () => {},
  };
  return new Forwarding({
    transport,
    peerTransport,
    clock: new FakeClock(),
    nodeId: () => 'n',
    clusterId: () => 'c',
    ownUrl: 'http://replica',
    awaited: { add: (waiter) => waiter.onShown(), delete: () => {} },
    epochId: () => undefined,
    forwardsTo: () => true,
    expectsFailover: () => false,
    routeAfter: async () => undefined,
    ...options,
  });
}

/**
 * Forwards a write to a replaced primary that never answers.
 * @returns its status or error code.
 */
async function abandon(mayHaveArrived: boolean, next: WriteRoute | undefined): Promise<unknown> {
  const clock = new FakeClock();
  const request: Transport['request'] = (url, { signal }) =>
    new Promise((resolve, reject) => {
      if (url === 'http://next') resolve({ status: 200, headers: {}, body: bodyOf() });
      signal!.addEventListener('abort', () => reject(new TransportError('aborted', { mayHaveArrived })));
    });
  const forwarding = forwardingOver(
    { request, close: async () => {} },
    { clock, forwardsTo: (url) => url === 'http://next', routeAfter: async () => next },
  );
  const outcome = told((listener) => forwarding.forward('http://former', WRITE, 60_000, listener)).then(
    (answer) => (answer === 'local' ? answer : answer.status),
    (error: { readonly code: string }) => error.code,
  );
  return await clock.until(outcome);
}

describe('a forwarded write', () => {
  it('reads only a bounded part of an endless response', async () => {
    const chunk = Buffer.alloc(64 * 1024, 'x');
    let takenBytes = 0;
    const endless = async function* (): AsyncGenerator<Buffer> {
      for (;;) {
        takenBytes += chunk.length;
        yield chunk;
      }
    };
    const forwarding = forwardingOver({
      request: async () => ({ status: 200, headers: {}, body: endless() }),
      close: async () => {},
    });
    expect(
      await rejectionOf(told((listener) => forwarding.forward('http://primary', WRITE, 1_000, listener))),
    ).to.have.property('code', 'outcome-unknown');
    expect(takenBytes).to.be.at.most(2 * MIB + chunk.length);
  });

  it('goes from a silent former primary to the next one only if it never arrived', async () => {
    const next = { kind: 'forward', primaryUrl: 'http://next' } as const;
    expect(await abandon(true, next)).to.equal('outcome-unknown');
    expect(await abandon(false, next)).to.equal(200);
    expect(await abandon(false, { kind: 'local' })).to.equal('local');
    expect(await abandon(false, undefined)).to.equal('no-primary');
  });

  it('is kept from a dying primary whose port still takes bytes, and goes to the successor', async () => {
    const targets: string[] = [];
    const dying: Transport = {
      request: (_, { target }) => {
        targets.push(target);
        return Promise.reject(new TransportError('reset', { mayHaveArrived: true }));
      },
      close: async () => {},
    };
    const forwarding = forwardingOver(dying, {
      peerTransport: dying,
      expectsFailover: () => true,
      routeAfter: async () => ({ kind: 'local' }),
    });
    const answer = await told((listener) => forwarding.forward('http://primary', WRITE, 1_000, listener));
    expect(answer).to.equal('local');
    expect(targets).not.to.include(WRITE.target);
  });

  it('waits for a probe only five times a second, and never with an idempotency key', async () => {
    const clock = new FakeClock();
    let probeCount = 0;
    const alive: Transport = {
      request: async (_, { method }) => {
        if (method === 'GET') probeCount += 1;
        return { status: 200, headers: {}, body: bodyOf() };
      },
      close: async () => {},
    };
    // Without a cluster id the replica opens no channel, which would send a probe of its own.
    const options = { clock, peerTransport: alive, clusterId: () => null, expectsFailover: () => true };
    const forwarding = forwardingOver(alive, options);
    const forward = (headers = {}): Promise<unknown> =>
      told((listener) => forwarding.forward('http://primary', { ...WRITE, headers }, 1_000, listener));
    await forward({ 'idempotency-key': 'k' });
    expect(probeCount).to.equal(0);
    for (let count = 0; count < 20; count += 1) await forward();
    expect(probeCount).to.equal(5);
    await clock.advance(1_000);
    await forward();
    expect(probeCount).to.equal(6);
  });

  it('waits for the successor of a dead primary only if a replica will take over', async () => {
    const outcomeOf = (expectsFailover: boolean, next: WriteRoute | undefined): Promise<unknown> => {
      const refusing = () => Promise.reject(new TransportError('refused', { mayHaveArrived: false }));
      const forwarding = forwardingOver(
        { request: refusing, close: async () => {} },
        { expectsFailover: () => expectsFailover, routeAfter: async () => next },
      );
      return told((listener) => forwarding.forward('http://dead', WRITE, 1_000, listener)).catch(String);
    };
    expect(await outcomeOf(true, { kind: 'local' })).to.equal('local');
    expect(await outcomeOf(true, undefined)).to.include('no replica has taken over yet');
    expect(await outcomeOf(false, { kind: 'local' })).to.include('promote this replica');
  });

  it('leaves a frozen primary as soon as a replica has taken over, but not before', async () => {
    const clock = new FakeClock();
    const takeOverMs = clock.monotonicMs() + 2_100;
    const frozen: Transport['request'] = (_url, { signal }) =>
      new Promise((_resolve, reject) => {
        signal!.addEventListener('abort', () =>
          reject(new TransportError('aborted', { mayHaveArrived: true })),
        );
      });
    const transport = { request: frozen, close: async () => {} };
    const forwarding = forwardingOver(transport, {
      clock,
      peerTransport: transport,
      expectsFailover: () => true,
      forwardsTo: () => clock.monotonicMs() < takeOverMs,
    });
    const leftMs = told((listener) => forwarding.forward('http://frozen', WRITE, 60_000, listener)).catch(
      () => clock.monotonicMs(),
    );
    expect(await clock.until(leftMs)).to.be.within(takeOverMs, takeOverMs + 250);
  });

  it('is not executed by a node of another cluster at the URL of the primary', async () => {
    const seen: unknown[] = [];
    const forwarding = forwardingOver({
      request: async (_url, { headers }) => {
        seen.push(headers['shiplog-cluster']);
        return { status: 421, headers: {}, body: bodyOf() };
      },
      close: async () => {},
    });
    expect(
      await rejectionOf(told((listener) => forwarding.forward('http://primary', WRITE, 1_000, listener))),
    ).to.have.property('code', 'no-primary');
    expect(seen).to.deep.equal(['c']);
  });
});
