import { expect } from 'chai';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { problemText } from '../../../lib/protocol/problem.ts';
import { type Transport, TransportError } from '../../../lib/env/network/transport.ts';
import { findUpstream } from '../../../lib/node/startup/peer-search.ts';
import { type Logger, SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const CLUSTER = 'ab'.repeat(16);

/**
 * Peers by URL: the document of `/status`, or 'down', 'silent' or 'refusing'; also of nodes that are not
 * among the peers.
 */
function search(
  peers: Readonly<Record<string, unknown>>,
  others: Readonly<Record<string, unknown>> = {},
  knownUrl?: string,
): { found: Promise<string>; clock: FakeClock; warnings: readonly string[] } {
  const clock = new FakeClock();
  const transport: Transport = {
    request: (url, request) => {
      const answer = peers[url] ?? others[url];
      if (answer === undefined) {
        return Promise.reject(new TransportError(`${url} refused`, { mayHaveArrived: false }));
      }
      if (answer === 'down') {
        return Promise.reject(new TransportError(`${url} refused`, { mayHaveArrived: false }));
      }
      if (answer === 'silent') {
        return new Promise((_resolve, reject) => {
          request.signal!.addEventListener('abort', () =>
            reject(new TransportError('aborted', { cause: request.signal!.reason, mayHaveArrived: true })),
          );
        });
      }
      if (answer === 'refusing') {
        return Promise.resolve({
          status: 401,
          headers: {},
          body: once(problemText(new ShiplogError('token-required', 'who are you?'))),
        });
      }
      return Promise.resolve({ status: 200, headers: {}, body: once(JSON.stringify(answer)) });
    },
    close: async () => {},
  };
  const warnings: string[] = [];
  const logger: Logger = {
    ...SILENT_LOGGER,
    warn: (_message, fields) => void warnings.push(String(fields?.['reason'])),
  };
  return { found: findUpstream(Object.keys(peers), { transport, clock, logger }, knownUrl), clock, warnings };
}

async function* once(text: string): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text);
}

describe('the search for a cluster among peers', () => {
  const primary = { clusterId: CLUSTER, role: 'primary', upstream: null };
  const replica = { clusterId: CLUSTER, role: 'replica', upstream: { url: 'http://p' } };

  it('also asks the previous upstream, and keeps it if no peer answers', async () => {
    expect(
      await search({ 'http://a': 'down' }, { 'http://known': replica, 'http://p': primary }, 'http://known')
        .found,
    ).to.equal('http://p');
    expect(await search({ 'http://a': 'down' }, {}, 'http://known').found).to.equal('http://known');
  });
  const empty = { clusterId: null, role: 'replica', upstream: null };

  it('prefers the primary to every other peer that answers', async () => {
    expect(await search({ 'http://r': replica, 'http://x': 'down', 'http://p': primary }).found).to.equal(
      'http://p',
    );
  });

  it('takes the upstream of a replica where the primary is not among the peers', async () => {
    expect(await search({ 'http://e': empty, 'http://r': replica }, { 'http://p': primary }).found).to.equal(
      'http://p',
    );
  });

  it('does not wait for ever for a peer that says nothing', async () => {
    const { found, clock } = search({ 'http://s': 'silent', 'http://r': replica }, { 'http://p': primary });
    expect(await clock.until(found)).to.equal('http://p');
  });

  it('takes a replica if its upstream, which may be gone or be the asking node, does not answer', async () => {
    expect(await search({ 'http://e': empty, 'http://r': replica }, { 'http://p': 'down' }).found).to.equal(
      'http://r',
    );
    expect(await search({ 'http://e': empty, 'http://r': replica }, { 'http://p': empty }).found).to.equal(
      'http://r',
    );
  });

  it('logs why a peer refuses to report its status', async () => {
    const { found, warnings } = search({ 'http://x': 'refusing', 'http://p': primary });
    expect(await found).to.equal('http://p');
    expect(warnings).to.deep.equal(['who are you?']);
  });

  it('finds nothing among peers without data, and names the way out: an unmounted disk must not found a second cluster', async () => {
    const { found, clock } = search({ 'http://e': empty, 'http://x': 'down', 'http://s': 'silent' });
    const error = await clock.until(
      found.then(
        () => undefined,
        (reason: Error) => reason,
      ),
    );
    expect(error).to.include({ code: 'no-primary' });
    expect(error!.message).to.contain('http://e, http://x, http://s').and.to.contain('--new-cluster');
  });
});
