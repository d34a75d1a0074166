import { expect } from 'chai';
import { FOREIGN_REASONS } from '../../../lib/http/connection/request-reader.ts';
import { requires } from '../../support/requires.ts';
import { compareFastPath } from './differential.ts';

const REQUESTS_MIN = 6_000;

describe('the fast path, asked thousands of times', () => {
  it('answers as the application does, whatever the reason for which it falls back', async function () {
    requires(this, 'openssl');
    const { requests, odd, sums } = await compareFastPath(3_000);
    console.log(
      `      passed to node:http: ${[...sums.fallbacks].map(([reason, count]) => `${reason} ${count}`).join(', ')}`,
    );
    console.log(
      `      statuses: ${[...sums.statuses]
        .toSorted(([one], [other]) => one - other)
        .map(([status, count]) => `${status} ${count}`)
        .join(', ')}`,
    );
    expect(requests).to.be.greaterThan(REQUESTS_MIN);
    expect(odd).to.be.greaterThan(requests * 0.35);
    expect(sums.fast).to.be.greaterThan(requests * 0.25);
    expect(sums.hotReads, 'answered from memory').to.be.greaterThan(requests * 0.03);
    for (const reason of [...FOREIGN_REASONS, 'refused', 'memory', 'half-closed'] as const) {
      expect(sums.fallbacks.get(reason), `passed to node:http: ${reason}`).to.be.greaterThan(3);
    }
    for (const status of [100, 200, 307, 400, 401, 403, 404, 405, 412, 413, 415, 500, 503, 507]) {
      expect(sums.statuses.get(status), `answered ${status}`).to.be.greaterThan(0);
    }
  });
});
