import { expect } from 'chai';
import { LIMITS } from '../../../../lib/base/limits.ts';
import { RedisLines } from '../../../../lib/cli/import/redis/redis-lines.ts';
import type { RedisEntry } from '../../../../lib/cli/import/redis/redis-scan.ts';
import { sleep } from '../../../../lib/env/time/clock.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

describe('the lines of an import from Redis', () => {
  it('keep the request alive while a scan finds nothing, and count only keys', async () => {
    const clock = new FakeClock();
    async function* groups(): AsyncGenerator<readonly RedisEntry[], void> {
      yield [{ key: 'first', value: Buffer.from('1'), expiresAtMs: undefined }];
      for (let page = 0; page < 30; page += 1) {
        await sleep(clock, LIMITS.bodyIdleMs / 10);
        yield [];
      }
      yield [{ key: 'last', value: Buffer.of(0xff), expiresAtMs: 1_000 }];
    }
    const lines = new RedisLines(clock);
    const sent: string[] = [];
    let lastSentAtMs = clock.monotonicMs();
    const send = async (): Promise<void> => {
      for await (const chunk of lines.chunks(groups(), () => {})) {
        expect(clock.monotonicMs() - lastSentAtMs).to.be.below(LIMITS.bodyIdleMs);
        lastSentAtMs = clock.monotonicMs();
        sent.push(String(chunk));
      }
    };
    await Promise.all([send(), clock.advance(4 * LIMITS.bodyIdleMs)]);

    expect(sent.filter((line) => line !== '\n')).to.deep.equal([
      '{"key":"first","value":"1"}\n',
      '{"key":"last","base64":"/w==","expires":"1970-01-01T00:00:01.000Z"}\n',
    ]);
    expect([lines.keysIn(sent.length - 1), lines.keysIn(sent.length)]).to.deep.equal([1, 2]);
  });
});
