import { expect } from 'chai';
import { connect } from '../../../lib/client/index.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { pause } from '../../support/cluster.ts';
import { type Fetch, silent, success } from '../fake-fetch.ts';

/** Returns a response whose body is `count` times `x`, with a pause before each character. */
function trickling(count: number, pauseMs: number): Response {
  const chunks = async function* (): AsyncGenerator<Uint8Array> {
    for (let sent = 0; sent < count; sent += 1) {
      await pause(pauseMs);
      yield Buffer.from('x');
    }
  };
  return new Response(ReadableStream.from(chunks()), success());
}

function blockFor(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

describe('the client, when things are slow,', () => {
  it('reads a slow body in one attempt', async () => {
    let attempts = 0;
    const fetch: Fetch = async () => {
      attempts += 1;
      return trickling(12, 200);
    };
    expect([await connect('http://node', { fetch }).get('key'), attempts]).to.deep.equal(['x'.repeat(12), 1]);
  });

  it('ends a body that keeps coming at the deadline', async () => {
    const db = connect('http://node', { fetch: async () => trickling(50, 20), timeout: '200ms' });
    expect(await rejectionOf(db.get('key'))).to.include({ code: 'timeout' });
  });

  it('takes the response to a slow attempt after the next attempt has begun', async () => {
    const signals: AbortSignal[] = [];
    const secondAttempt = Promise.withResolvers<void>();
    const fetch: Fetch = async (url, init) => {
      if (signals.push(init.signal!) === 1) {
        await secondAttempt.promise;
        return success('{"count":7}');
      }
      secondAttempt.resolve();
      return silent(url, init);
    };
    expect(await connect('http://node', { fetch }).count()).to.equal(7);
    expect(signals.map(({ aborted }) => aborted)).to.deep.equal([false, true]);
  });

  it('leaves a silent node for the next, and stays there', async () => {
    const asked: string[] = [];
    const fetch: Fetch = async (url, init) => {
      asked.push(new URL(url).host);
      return url.startsWith('http://dead') ? silent(url, init) : success('value');
    };
    const db = connect(['http://dead', 'http://alive'], { fetch });
    expect([await db.get('key'), await db.get('key')]).to.deep.equal(['value', 'value']);
    expect(asked).to.deep.equal(['dead', 'alive', 'alive']);
  });

  it('starts no second upload beside a large one', async () => {
    let attempts = 0;
    const fetch: Fetch = async () => {
      attempts += 1;
      await pause(2_300);
      return success();
    };
    await connect('http://node', { fetch }).set('key', 'x'.repeat(4_000_000));
    expect(attempts).to.equal(1);
  });

  it('takes a response that came while the program was busy beyond the deadline', async () => {
    const fetch: Fetch = async () => {
      blockFor(1_000);
      await pause(1);
      return success('5');
    };
    expect(await connect('http://node', { fetch, timeout: '600ms' }).incr('key')).to.equal(5n);
  });
});
