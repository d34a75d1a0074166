import { expect } from 'chai';
import { type SinonFakeTimers, useFakeTimers } from 'sinon';
import { connect } from '../../lib/client/index.ts';
import { type Fetch, silent, success } from './fake-fetch.ts';

const [FIRST, SECOND] = ['http://127.0.0.1:4455', 'http://127.0.0.1:4466'];

describe('a clear that gets no prompt answer', () => {
  let clock: SinonFakeTimers;
  const done = (deleted: number): Response =>
    success(`${JSON.stringify({ type: 'done', deleted, position: '1.aaaa-1' })}\n`);

  beforeEach(() => void (clock = useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })));
  afterEach(() => clock.restore());

  it('counts every key of a slow primary', async () => {
    let keysLeft = 4;
    const slow: Fetch = async (_url, { method }) => {
      if (method === 'HEAD') return success();
      let deleted = 0;
      for (; keysLeft > 0; deleted += 1) {
        keysLeft -= 1;
        await new Promise((resolve) => setTimeout(resolve, 1_500));
      }
      return done(deleted);
    };
    const clearing = connect(FIRST, { fetch: slow }).clear({ all: true });
    await clock.tickAsync(10_000);
    expect(await clearing).to.equal(4);
  });

  it('names the cause of a late failure, without waiting for the end of the response', async () => {
    const line = { type: 'failed', deleted: 1, position: '1.aaaa-1', code: 'disk-full', message: 'no space' };
    const start = (body: ReadableStreamDefaultController): void =>
      body.enqueue(Buffer.from(`${JSON.stringify(line)}\n`));
    const failing: Fetch = async () => new Response(new ReadableStream({ start }));
    expect(await connect(FIRST, { fetch: failing }).clear({ all: true }).catch(String)).to.include(
      'broke off (no space)',
    );
  });

  it('leaves a frozen primary for its successor', async () => {
    const frozen: Fetch = async (url, init) => (url.startsWith(FIRST) ? silent(url, init) : done(4));
    const clearing = connect([FIRST, SECOND], { fetch: frozen }).clear({ all: true });
    await clock.tickAsync(10_000);
    expect(await clearing).to.equal(4);
  });
});
