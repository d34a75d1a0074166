import { expect } from 'chai';
import { KeyvShiplog } from '../../lib/client/adapters/keyv.ts';
import { ShiplogLevel } from '../../lib/client/adapters/level.ts';
import { ShiplogStore } from '../../lib/client/adapters/session.ts';
import shiplogDriver from '../../lib/client/adapters/unstorage.ts';
import { type Client, type ConnectOptions, connect } from '../../lib/client/index.ts';
import { rejectionOf } from '../env/rejection.ts';
import { pause } from '../support/cluster.ts';
import type { Fetch } from './fake-fetch.ts';

const URL_OF_NODE = 'http://node';
const position = '1.aaaa-1';

describe("the client's read levels", () => {
  let levels: string[];
  beforeEach(() => (levels = []));

  /** Answers each read with the level of its request as the value. */
  const fetch: Fetch = async (url, init) => {
    const value = new Headers(init.headers).get('shiplog-read') ?? 'none';
    levels.push(value);
    const headers = { 'shiplog-position': position, ...(/^\d/.test(value) && { 'shiplog-step': 'behind' }) };
    if (url.includes('/get/')) return new Response(value, { headers });
    if (url.includes('/watch')) return new Response(`${JSON.stringify({ key: 'key', position })}\n`);
    const { keys = [] } = JSON.parse((init.body as string | null) ?? '{}') as { keys?: string[] };
    return Response.json({ values: keys.map(() => ({ value, position })), keys: [], count: 0 }, { headers });
  };
  const clientOf = (options: ConnectOptions = {}): Client => connect(URL_OF_NODE, { ...options, fetch });

  for (const [options, level] of [
    [{}, 'none'],
    [{ read: '2s' }, '2s'],
    [{ allowStale: true }, 'any'],
    [{ allowStale: true, read: 'current' }, 'current'],
    [{ read: '2s', fresh: true }, 'none'],
  ] as const) {
    it(`are ${level} with the options ${JSON.stringify(options)}`, async () => {
      expect(await clientOf(options).get('key')).to.equal(level);
    });
  }

  it('can be set for each call that reads', async () => {
    const db = clientOf({ read: 'any' });
    const options = { read: '2s' };
    for (const method of ['get', 'entry', 'getBytes', 'entryBytes'] as const) {
      await db[method]('key', options);
    }
    for (const method of ['entriesBytes', 'versions'] as const) await db[method](['key'], options);
    for (const method of ['page', 'count'] as const) await db[method](options);
    for (const method of ['list', 'listBytes', 'keys', 'watch', 'watchBytes'] as const) {
      const results = db[method](options);
      await results.next();
      await results.return();
    }
    expect(levels).to.deep.equal(Array.from({ length: 13 }, () => '2s'));
  });

  it('let calls share a request only with calls of the same level', async () => {
    const db = clientOf({ read: 'any' });
    const asked = [undefined, 'current', '2s', 'current', undefined, '2s'];
    const values = await Promise.all(asked.map((read) => db.get('key', { read })));
    expect(values).to.deep.equal(asked.map((read) => read ?? 'any'));
    expect(levels).to.have.length(3);
  });

  it("let a call's bound override the option fresh", async () => {
    expect(await clientOf({ fresh: true, timeout: '200ms' }).get('key', { read: '2s' })).to.equal('2s');
  });

  it('reach the node through each adapter', async () => {
    const options = { read: '2s', readFrom: 'all', fetch } as const;
    await new KeyvShiplog(URL_OF_NODE, options).client.get('key');
    await new ShiplogStore(URL_OF_NODE, options).client.get('key');
    await new ShiplogLevel(URL_OF_NODE, options).client.get('key');
    await shiplogDriver({ urls: URL_OF_NODE, ...options }).getItem('key', {});
    expect(levels).to.deep.equal(['2s', '2s', '2s', '2s']);
  });

  it('are refused before anything is sent if they are invalid, as is an invalid readFrom', async () => {
    for (const read of ['2', 'stale', 'step', 2_000] as string[]) {
      expect(() => clientOf({ read })).to.throw(/expected 'current', 'any' or a duration/);
      expect(await rejectionOf(clientOf().get('key', { read }))).to.include({ code: 'bad-request' });
    }
    expect(() => clientOf({ readFrom: 'near' as never })).to.throw(/expected 'first', 'nearest' or 'all'/);
    expect(levels).to.deep.equal([]);
  });

  for (const [hasPrimary, outcome] of [
    [false, 'keep a watch at any with a node that is behind, while no node has a primary'],
    [true, 'move a watch at any from a node that is behind, if another has a primary'],
  ] as const) {
    it(outcome, async () => {
      const heartbeat = `${JSON.stringify({ position, step: 'behind' })}\n`;
      const db = connect('http://behind,http://other', {
        read: 'any',
        fetch: async (url, { method }) => {
          const { host } = new URL(url);
          if (method === 'HEAD') {
            return new Response(null, { status: hasPrimary && host === 'other' ? 200 : 503 });
          }
          await pause(1);
          const change = `${JSON.stringify({ key: host, position })}\n`;
          return new Response(host === 'behind' ? heartbeat.repeat(3) + change : change);
        },
      });
      const changes = db.watch();
      expect((await changes.next()).value!.key).to.equal(hasPrimary ? 'other' : 'behind');
      await changes.return();
    });
  }
});
