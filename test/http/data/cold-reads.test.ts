import { expect } from 'chai';
import { stub } from 'sinon';
import { until } from '../../support/until.ts';
import { TestServer } from '../test-server.ts';

describe('a read that waits for the disk', () => {
  it('holds up no other call, and shows what was written meanwhile', async () => {
    const server = await TestServer.start();
    // The disk takes as long as the test says for the key `cold`.
    const disk = Promise.withResolvers<void>();
    const prefetch = stub(server.node.reads.hotReads()!, 'prefetchFromDisk')
      .withArgs(['cold'])
      .returns(disk.promise);
    const get = server.fetch('/get/cold');
    const mget = server.post('/mget', '{"keys":["cold"]}', { 'content-type': 'application/json' });
    await until(() => prefetch.callCount === 2);
    await server.expectAlive();
    await server.post('/set/cold', 'new');
    disk.resolve();
    expect(await (await get).text()).to.equal('new');
    expect(await (await mget).text()).to.contain('"value":"new"');
    await server.stop();
  });
});
