import { expect } from 'chai';
import { type SinonFakeTimers, useFakeTimers } from 'sinon';
import { connect } from '../../lib/client/index.ts';
import { type Fetch, problem, silent, success } from './fake-fetch.ts';

const URLS = ['http://old', 'http://new'];
const TAKE_OVER_MS = 2_500;

describe('the client, while a replica takes over,', () => {
  let clock: SinonFakeTimers;
  /** The requests for data, such as `GET old`. */
  let asked: string[];

  beforeEach(() => {
    clock = useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    asked = [];
  });
  afterEach(() => clock.restore());

  const successor: Fetch = async (_url, { method }) =>
    method === 'GET' || performance.now() >= TAKE_OVER_MS ? success() : problem(503, 'no-primary');

  function clientOf(old: Fetch, next = successor): ReturnType<typeof connect> {
    return connect(URLS, {
      fetch: (url, init) => {
        const { host } = new URL(url);
        if (init.method !== 'HEAD') asked.push(`${init.method} ${host}`);
        return (host === 'old' ? old : next)(url, init);
      },
    });
  }

  /** Runs the fake clock until `work` settles, and returns how long that took. */
  async function durationOf(work: Promise<unknown>): Promise<number> {
    const startMs = performance.now();
    let endMs: number | undefined;
    const ending = work.finally(() => (endMs = performance.now()));
    ending.catch(() => {});
    for (;;) {
      await new Promise(setImmediate);
      if (endMs !== undefined) break;
      await clock.tickAsync(20);
    }
    await ending;
    return endMs - startMs;
  }

  /** Returns a watch's response that sends a heartbeat every second, and is silent after `count` of them. */
  function heartbeats(count: number, line: object = {}): Response {
    const lines = async function* (): AsyncGenerator<Uint8Array> {
      for (let sent = 0; sent < count; sent += 1) {
        yield Buffer.from(`${JSON.stringify({ position: '1.aaaa-1', ...line })}\n`);
        await new Promise((resolve) => setTimeout(resolve, 1_000));
      }
      await new Promise(() => {});
    };
    return new Response(ReadableStream.from(lines()), { headers: { 'shiplog-heartbeat': '1' } });
  }

  const change: Fetch = async () => new Response('{"key":"k","value":"v","position":"2.bbbb-3"}\n');

  it('keeps asking a replica that refuses a write, instead of waiting for the frozen primary again', async () => {
    expect(await durationOf(clientOf(silent).set('k', 'v'))).to.be.within(TAKE_OVER_MS, TAKE_OVER_MS + 800);
  });

  it('asks a silent node again if no other node answers', async () => {
    const recovering: Fetch = async (url, init) => (performance.now() === 0 ? silent(url, init) : success());
    const db = clientOf(recovering, async () => problem(503, 'not-ready'));
    expect(await durationOf(db.get('k'))).to.be.below(5_000);
  });

  it('reads from the node that took a write that the frozen primary ignored', async () => {
    const db = clientOf(silent);
    await durationOf(db.set('k', 'v'));
    asked = [];
    await durationOf(db.get('k'));
    expect(asked).to.deep.equal(['GET new']);
  });

  it('writes to the node that answered a read that the frozen primary ignored', async () => {
    const db = clientOf(silent, async () => success());
    await durationOf(db.get('k'));
    asked = [];
    await durationOf(db.set('k', 'v'));
    expect(asked).to.deep.equal(['POST new']);
  });

  it('reads from a cut-off primary only until another node is the primary', async () => {
    const cutOff: Fetch = async (_url, { method }) =>
      method === 'HEAD'
        ? new Response(null, { status: 503 })
        : new Response('old', {
            headers: { ...Object.fromEntries(success().headers), 'shiplog-step': 'alone' },
          });
    const db = clientOf(cutOff);
    for (const waitMs of [1_000, TAKE_OVER_MS, 20, 20]) {
      await durationOf(db.get('k'));
      await durationOf(new Promise((resolve) => setTimeout(resolve, waitMs)));
    }
    expect(asked).to.deep.equal(['GET old', 'GET old', 'GET old', 'GET new']);
  });

  it('moves a watch after three heartbeats that a frozen node has announced', async () => {
    const changes = clientOf(async () => heartbeats(1), change).watch();
    expect(await durationOf(changes.next())).to.be.within(3_000, 3_500);
  });

  it('does not lead a watch back to the frozen node that reads have left', async () => {
    const frozen: Fetch = async (url, init) => (url.includes('/watch') ? heartbeats(1) : silent(url, init));
    const db = clientOf(frozen, (url, init) => (url.includes('/watch') ? change : successor)(url, init));
    await durationOf(Promise.all([db.watch().next(), db.get('k')]));
    // With the POST, the client asks which cluster the new epoch belongs to.
    expect(asked).to.deep.equal(['GET old', 'GET old', 'GET new', 'GET new', 'POST new']);
  });

  it('keeps a watch at a replica that is behind for as long as a failover takes', async () => {
    const changes = clientOf(async () => heartbeats(10, { step: 'behind' }), change).watch();
    expect(await durationOf(changes.next())).to.be.within(4_000, 4_500);
  });
});
