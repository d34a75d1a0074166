import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { expect } from 'chai';
import { LIMITS } from '../../../lib/base/limits.ts';
import { RedisLines } from '../../../lib/redis/import/redis-lines.ts';
import type { RedisEntry } from '../../../lib/redis/import/key-reader.ts';
import { ImportLines } from '../../../lib/services/import/import-lines.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { RequestChunks } from '../../../lib/http/request/request-chunks.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const ENTRY: RedisEntry = { key: 'k', value: '1', expiresAtMs: undefined };
const SLOW_PAGES = 30;

describe('the lines of an import from Redis', () => {
  for (const [finding, page] of [
    ['nothing', []],
    ['very little', [ENTRY]],
  ] as const) {
    it(`keep the request alive while a scan finds ${finding}, and count only keys`, async () => {
      const clock = new FakeClock();
      async function* groups(): AsyncGenerator<readonly RedisEntry[], void> {
        for (let index = 0; index < SLOW_PAGES; index += 1) {
          await sleep(clock, LIMITS.bodyIdleMs / 10);
          yield page;
        }
        yield [ENTRY];
      }
      const lines = new RedisLines(clock);
      const request = Readable.from(lines.chunks(groups(), () => {})) as IncomingMessage;
      const body = new RequestChunks(request, { clock, idleMs: LIMITS.bodyIdleMs });
      const parser = new ImportLines(0);
      let keyCount = 0;
      const readAsNode = async (): Promise<void> => {
        // Each chunk of this test is one line.
        for (let chunk = await body.next(); chunk !== undefined; chunk = await body.next()) {
          if (parser.take(chunk.subarray(0, -1)) !== undefined) keyCount += 1;
          expect(lines.keysIn(parser.line)).to.equal(keyCount);
        }
      };
      await clock.until(readAsNode());
      expect(keyCount).to.equal(SLOW_PAGES * page.length + 1);
    });
  }
});
