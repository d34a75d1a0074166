import { expect } from 'chai';
import type { AccessToken } from '../../../lib/protocol/access-token.ts';
import { AccessGuard } from '../../../lib/http/access/access-guard.ts';

const tokens = (count: number): readonly AccessToken[] =>
  Array.from({ length: count }, (_, index) => ({
    scope: 'client-read',
    secret: `${index}`.padStart(40, 's'),
  }));

/** The kernel may count CPU time in steps of this size. */
const CPU_TICK_MICROSECONDS = 4_000;

describe('AccessGuard', () => {
  it('takes as long for one of many tokens as for the only one', () => {
    const [few, many] = [tokens(1), tokens(20_000)].map((each) => {
      const guard = new AccessGuard(each);
      const authorization = `Bearer ${each.at(-1)!.secret}`;
      // CPU time leaves out the pauses in which other processes run.
      const start = process.threadCpuUsage();
      for (let round = 0; round < 5_000; round += 1) guard.check(authorization, 'client-read');
      const { user, system } = process.threadCpuUsage(start);
      return user + system;
    }) as [number, number];
    // Compared one by one it would be thousands of times.
    expect(many / Math.max(few, CPU_TICK_MICROSECONDS)).to.be.below(100);
  });

  it('grants all scopes of a token that stands there more than once', () => {
    const secret = 's'.repeat(40);
    const guard = new AccessGuard([
      { scope: 'monitor', secret },
      { scope: 'client-write', secret },
    ]);
    expect(() => guard.check(`Bearer ${secret}`, 'client-write')).not.to.throw();
    expect(() => guard.check(`Bearer ${secret}`, 'admin')).to.throw('expected one for admin');
  });
});
