import { expect } from 'chai';
import type { Watch } from '../../../lib/data/watch/watch-api.ts';
import { TestServer, problemOf } from '../test-server.ts';

const EVENT_STREAM = { headers: { accept: 'text/event-stream' } };

describe('GET /watch', () => {
  let server: TestServer;
  beforeEach(async () => {
    server = await TestServer.start();
  });
  afterEach(() => server.stop());

  it('answers an event stream with 200 and a problem event while the node is not ready', async () => {
    const answer = await server.fetch('/watch', EVENT_STREAM);
    expect(answer.status).to.equal(200);
    expect(answer.headers.get('content-type')).to.equal('text/event-stream');
    expect(await answer.text()).to.match(
      /^retry: 1000\nevent: problem\ndata: \{.*"code":"not-ready".*\}\n\n$/,
    );
  });

  it('keeps the 503 for lines of JSON, and every 4xx for an event stream', async () => {
    await problemOf(await server.fetch('/watch'), 503, 'not-ready');
    await problemOf(await server.fetch('/watch?limit=0', EVENT_STREAM), 400, 'bad-request');
  });

  it('says in the head and in a line with a change that the node is behind', async () => {
    const change = { key: 'key', value: Buffer.from('value'), position: server.node.visiblePosition() };
    const watch: Watch = { next: () => Promise.resolve([change]) };
    Object.assign(server.node, { watch: () => Promise.resolve(watch) });
    server.node.step = { ...server.node.step, doubt: 'behind', isSure: false };
    const answer = await server.fetch('/watch?limit=1');
    expect(answer.headers.get('shiplog-step')).to.equal('behind');
    expect(JSON.parse(await answer.text())).to.include({ key: 'key', step: 'behind' });
  });
});
