import { expect } from 'chai';
import { ShiplogClient } from '../../../lib/client/admin/shiplog-client.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import { TestServer, problemOf } from '../test-server.ts';

for (const isFast of [true, false]) {
  describe(`keys that expire, ${isFast ? 'on the fast path' : 'behind Koa'}`, () => {
    let server: TestServer;
    const deadline = (ms: number): string => new Date(server.memory.clock.wallMs() + ms).toISOString();
    const expiresOf = async (key: string): Promise<string | null> =>
      (await server.fetch(`/get/${key}`, { method: 'HEAD' })).headers.get('shiplog-expires');

    beforeEach(async () => {
      server = await TestServer.start({ isFast });
    });

    afterEach(async () => {
      await server.stop();
    });

    it('are reported with their values', async () => {
      expect(await (await server.post('/set/session/42?ttl=30m', 'ann')).text()).to.equal('OK');
      expect(await expiresOf('session/42')).to.equal(deadline(1_800_000));
      await server.post('/set/plain', 'x');
      expect(await expiresOf('plain')).to.equal(null);
      const { values } = (await (await server.post('/mget', '{"keys":["session/42","plain"]}')).json()) as {
        values: object[];
      };
      expect(values).to.deep.equal([
        { key: 'session/42', value: 'ann', expires: deadline(1_800_000), position: '1.c04d-42' },
        { key: 'plain', value: 'x', position: '1.c04d-43' },
      ]);
    });

    it('become permanent with a plain write, and keep their deadline where that is asked for', async () => {
      await server.post('/set/k?ttl=1h', '1');
      await server.post('/set/k?ttl=keep', '2');
      expect(await expiresOf('k')).to.equal(deadline(3_600_000));
      await server.post('/set/k', '3');
      expect(await expiresOf('k')).to.equal(null);
    });

    it('are never made permanent because of how their parameter is written', async () => {
      await server.post('/set/k?%74tl=1h', '1');
      expect(await expiresOf('k')).to.equal(deadline(3_600_000));
      await problemOf(await server.post('/set/k?ttl', '2'), 400, 'bad-request');
    });

    it('get another deadline without their value', async () => {
      await server.post('/set/k', 'v');
      expect(await (await server.fetch('/touch/k?ttl=5%20min', { method: 'POST' })).text()).to.equal('OK');
      expect(await expiresOf('k')).to.equal(deadline(300_000));
      await server.fetch('/touch/k?ttl=never', { method: 'POST' });
      expect(await expiresOf('k')).to.equal(null);
      expect(await (await server.fetch('/get/k')).text()).to.equal('v');
    });

    it('are not made by a touch, which says what it lacks', async () => {
      await problemOf(await server.fetch('/touch/none?ttl=1s', { method: 'POST' }), 404, 'not-found');
      expect(
        (await problemOf(await server.fetch('/touch/k', { method: 'POST' }), 400, 'bad-request'))['detail'],
      ).to.include('expected ttl=30m or ttl=never');
      expect(
        (await problemOf(await server.fetch('/touch/k?ttl=30', { method: 'POST' }), 400, 'bad-request'))[
          'detail'
        ],
      ).to.include('a number needs its unit, 30s or 30ms');
      expect(
        (await problemOf(await server.post('/touch/k?ttl=1s', 'v'), 400, 'bad-request'))['detail'],
      ).to.include('to write a value, use /set');
      await problemOf(await server.fetch('/del/k?ttl=1s', { method: 'DELETE' }), 400, 'unknown-parameter');
    });

    it('come in batches and through the client, by a duration or a time', async () => {
      await server.post(
        '/batch',
        '{"operations":[{"set":"a","value":"1","ttl":"1s"},{"set":"b","value":"1","expires":"2030-01-01T00:00:00Z"}]}',
      );
      expect([await expiresOf('a'), await expiresOf('b')]).to.deep.equal([
        deadline(1_000),
        '2030-01-01T00:00:00.000Z',
      ]);
      const { transport, clock } = createRealEnvironment();
      const client = new ShiplogClient({ transport, clock, url: server.url });
      await client.set('c', '1', { ttl: '5 min' });
      await client.set('d', '1', { expires: '2030-01-01T00:00:00.000Z', ifPosition: null });
      expect((await client.get('c'))?.expires).to.equal(deadline(300_000));
      expect((await client.get('d'))?.expires).to.equal('2030-01-01T00:00:00.000Z');
      expect(await client.touch('c', 'never')).to.include({ ack: 'local' });
      expect(await client.get('c')).not.to.have.property('expires');
      expect(await client.touch('none', '1s')).to.equal(undefined);
      await transport.close();
    });
  });
}
