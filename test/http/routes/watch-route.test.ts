import { expect } from 'chai';
import { readToBreak } from '../../support/read-to-break.ts';
import { WITHOUT_DATA } from '../memory-node.ts';
import { TestServer, problemOf } from '../test-server.ts';

const EVENT_STREAM = { headers: { accept: 'text/event-stream' } };

describe('GET /watch', () => {
  let server: TestServer;
  afterEach(() => server.stop());

  it('answers an event stream with 200 and a problem event while the node is not ready', async () => {
    server = await TestServer.start({ node: WITHOUT_DATA });
    const answer = await server.fetch('/watch', EVENT_STREAM);
    expect(answer.status).to.equal(200);
    expect(answer.headers.get('content-type')).to.equal('text/event-stream');
    expect(await answer.text()).to.match(
      /^retry: 1000\nevent: problem\ndata: \{.*"code":"not-ready".*\}\n\n$/,
    );
  });

  it('keeps the 503 for lines of JSON, and every 4xx for an event stream', async () => {
    server = await TestServer.start({ node: WITHOUT_DATA });
    await problemOf(await server.fetch('/watch'), 503, 'not-ready');
    await problemOf(await server.fetch('/watch?limit=0', EVENT_STREAM), 400, 'bad-request');
  });

  it('breaks lines of JSON off after a problem, and ends an event stream', async () => {
    server = await TestServer.start();
    const [lines, events] = [await server.fetch('/watch'), await server.fetch('/watch', EVENT_STREAM)];
    await server.post('/set/key', Uint8Array.of(0xff), { 'content-type': 'application/octet-stream' });
    expect(await readToBreak(lines)).to.include('"code":"binary-value"');
    expect(await events.text()).to.include('event: problem');
    const stopped = await server.fetch('/watch');
    server.streams.end();
    expect(await readToBreak(stopped)).to.include('"code":"stopping"');
  });

  it('says in the head and in a line with a change that the node is behind', async () => {
    server = await TestServer.start();
    await server.memory.put('key', 'value');
    server.stubs.step({ doubt: 'behind', isSure: false });
    const answer = await server.fetch('/watch?limit=1&after=1.c04d-41');
    expect(answer.headers.get('shiplog-step')).to.equal('behind');
    const lines = (await answer.text()).trimEnd().split('\n');
    expect(JSON.parse(lines.at(-1)!)).to.include({ key: 'key', step: 'behind' });
  });
});
