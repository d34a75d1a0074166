import { expect } from 'chai';
import { PrimaryScripts } from '../../../../lib/redis/primary/commands/primary-scripts.ts';
import { Declined } from '../../../../lib/redis/primary/commands/redis-call.ts';
import { ScriptThreads } from '../../../../lib/redis/primary/commands/script-threads.ts';
import type { RedisWrite } from '../../../../lib/redis/primary/commands/redis-write.ts';
import { RealClock } from '../../../../lib/env/time/real-clock.ts';
import { ScriptCache } from '../../../../lib/redis/evaluator/lua/script-cache.ts';
import { ScriptEnded } from '../../../../lib/redis/evaluator/run/script-thread.ts';
import { Grant } from '../../../../lib/http/access/grant.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { documentOf } from './redis-request.ts';

const SOURCE = 'return 1';
const WORDS = ['eval', new ScriptCache().shaOf(SOURCE), '0'];

function writeOf(name: string): RedisWrite {
  const document = { ...documentOf([WORDS.join(' ')]), scripts: [SOURCE] };
  return { document, grant: new Grant({ name }) } as Partial<RedisWrite> as RedisWrite;
}

describe("the primary's scripts", () => {
  it('belong to the token that has sent them', () => {
    const scripts = new PrimaryScripts(new FakeClock());
    scripts.learn(writeOf('one'));
    expect(scripts.resolve(WORDS, writeOf('one'))).to.deep.equal(['eval', SOURCE, '0']);
    expect(() => scripts.resolve(WORDS, writeOf('other'))).to.throw(Declined, 'unknown-script');
  });

  it('stay in the gateways for longer after each limit that they hit, until one ends well', () => {
    const clock = new FakeClock();
    const scripts = new PrimaryScripts(clock);
    const writes = [writeOf('one')];
    const expectBan = (banMs: number): void => {
      scripts.ban(writes);
      scripts.checkBans([writeOf('other')]);
      clock.advanceSync(banMs - 1);
      expect(() => scripts.checkBans(writes)).to.throw(Declined, 'script-limit');
      clock.advanceSync(1);
      scripts.checkBans(writes);
      expect(scripts.areProven(writes)).to.equal(false);
    };
    [2_000, 16_000, 128_000, 600_000].forEach(expectBan);
    scripts.noteSuccess(writes);
    expect(scripts.areProven(writes)).to.equal(true);
    expectBan(2_000);
  });

  it('have a thread for the proven ones, however many are on probation (slow)', async () => {
    const threads = new ScriptThreads(new RealClock());
    const probationEnd = Promise.withResolvers<void>();
    let probationCount = 0;
    const probationRuns = [1, 2, 3].map(() =>
      threads.use(true, () => {
        probationCount += 1;
        return probationEnd.promise;
      }),
    );
    expect(await threads.use(false, () => Promise.resolve(probationCount))).to.equal(1);
    probationEnd.resolve();
    await Promise.all(probationRuns);
    await threads.stop();
  });

  it('do not wait on probation behind a runaway (slow)', async () => {
    const threads = new ScriptThreads(new RealClock());
    const [, behind] = await Promise.allSettled([
      threads.use(true, () => Promise.reject(new ScriptEnded('too slow'))),
      threads.use(true, () => Promise.resolve()),
    ]);
    await threads.stop();
    expect(behind).to.have.nested.property('reason.reason', 'script-limit');
  });
});
